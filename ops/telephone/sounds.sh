#!/bin/sh
# Generates default hold music and English announcements for `kaiwa bridge`: `ops/telephone/sounds.sh DIRECTORY`. Requires espeak-ng and sox.
# You can replace any file with your own recording in any language (WAV, 8000 Hz, 16-bit, mono).
set -eu
folder=${1:?usage: sounds.sh DIRECTORY}
mkdir -p "$folder"
say() {
    espeak-ng -s 150 --stdout "$2" | sox -V1 -t wav - -r 8000 -b 16 -c 1 "$folder/$1.wav" gain -3 pad 0.2 0.2
}

say callback-offer "To be called back without losing your place, press 1."
say callback-confirmed "We will call you back. Goodbye."
say closed "We cannot take your call now. Please call again later."
say recorded "This call is recorded."
say recording-opt-in "We would like to record this call. To agree, press 3."
say recording-opt-out "This call is recorded. If you do not want to be recorded, press 3."
say recording-off "This call is not being recorded."
say voicemail-offer "To leave a message, press 2."
say voicemail-greeting "We cannot take your call now. Please leave a message after the tone, then hang up or press the pound key."
say voicemail-saved "Your message has been saved. Goodbye."
say invalid-entry "That is not a valid entry."
say use-keypad "Please use your keypad."
say position-1 "You are next."
for place in $(seq 2 30); do
    say "position-$place" "You are number $place in the queue."
done
say wait-1 "The expected wait is about a minute."
for minutes in 2 3 5 10 15 20 30 45 60; do
    say "wait-$minutes" "The expected wait is about $minutes minutes."
done
sox -V1 -n -r 8000 -b 16 -c 1 "$folder/music.wav" synth 3 pluck C4 pluck E4 pluck G4 pluck C5 delay 0 0.5 1 1.5 remix - fade 0 4.5 1 gain -n -12
