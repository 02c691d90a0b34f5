#!/bin/sh
# Runs the voice services of `kaiwa demo --voice` in the current directory, until standard input closes.
# Usage: voice.sh SIP_PORT BRIDGE_HTTP_PORT BRIDGE_COMMAND...
set -eu
trap 'kill 0' EXIT
PATH=$PATH:/usr/sbin
sip=$1 http=$2
shift 2
control=$((sip + 2)) phone=$((sip + 4)) bridge=$((sip + 10))

[ -f sounds/music.wav ] || sh sounds.sh sounds
touch phones.cfg
cat > site.cfg <<END
listen=udp:127.0.0.2:$sip
listen=tcp:127.0.0.2:$sip
#!define FROM_CARRIER src_ip == 127.0.0.0/8
#!define CARRIER "127.0.0.1:$phone"
#!define BRIDGE_PORT $bridge
#!define BRIDGES 2
#!define RTPENGINE "udp:127.0.0.1:$control"
#!define ROUTE_SECRET "$KAIWA_VOICE_LINE_SECRET"
END

# The customer's phone. It uses the sound card if there is one, and otherwise repeats a sentence.
mkdir -p phone
espeak-ng --stdout "Hello. I have a question about my order of green tea." |
    sox -V1 -t wav - -r 8000 -b 16 -c 1 phone/voice.wav gain -3 pad 0 3 repeat 200
if [ -d /dev/snd ]; then
    audio="module alsa.so
audio_source alsa,default
audio_player alsa,default
audio_alert alsa,default"
else
    audio="module aufile.so
module aubridge.so
module sndfile.so
audio_source aufile,voice.wav
audio_player aubridge,speaker
audio_alert aubridge,ringer"
fi
cat > phone/config <<END
sip_listen 127.0.0.1:$phone
net_interface 127.0.0.1
statmode_default off
module_path /usr/lib/baresip/modules
module stdio.so
module g711.so
$audio
module_app account.so
module_app menu.so
END
echo "<sip:+12025550123@127.0.0.2:$sip>;regint=0" > phone/accounts
cat > call <<'END'
#!/bin/sh
# The customer's phone. It calls the shop, or with --wait only waits for a call.
cd "$(dirname "$0")/phone" || exit
echo "Keys: 0-9 * # keypad, a answer, b hang up, q quit."
[ -d /dev/snd ] || echo "There is no sound card. The caller repeats a sentence, and what they hear is saved as $PWD/dump-*-dec.wav."
[ "${1:-}" = --wait ] && exec baresip -f .
exec baresip -f . -e "/dial +12025550100"
END
chmod +x call

rtpengine --config-file=none --table=-1 --interface=127.0.0.2 --listen-ng="127.0.0.1:$control" --port-min=20000 --port-max=29999 \
    --delete-delay=0 --foreground --log-stderr --log-level=4 > rtpengine.log 2>&1 &
kamailio -DD -E -f "$PWD/kamailio.cfg" -Y "$PWD" > kamailio.log 2>&1 &
bridges=
for n in 1 2; do
    address=127.0.0.1:$((http + n - 1))
    "$@" --voice-line="Shop phone" --name="bridge-$n" --sounds=sounds --kamailio="127.0.0.2:$sip" --rtpengine="127.0.0.1:$control" \
        --sip-port=$((bridge + n - 1)) --listen="$address" --url="http://$address" > "bridge-$n.log" 2>&1 &
    bridges="$bridges $!"
    echo $! > "bridge-$n.pid"
done
read -r _ || true

# The bridges need Kamailio and rtpengine to hang up, so they stop first. The second signal skips the wait for calls.
for pid in $bridges; do
    { kill -TERM "$pid" && kill -INT "$pid"; } 2> /dev/null || true
done
for pid in $bridges; do
    wait "$pid" || true
done
