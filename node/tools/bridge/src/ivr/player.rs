//! Plays prompts and collects answers, one frame at a time. Time is counted in frames, so it stands still while the
//! caller has the call on hold.

use std::collections::VecDeque;

use call_control::ivr::IvrInput;
use tokio::sync::{mpsc, oneshot};

use super::utterance::Utterance;
use crate::rtp::{FRAME, FRAME_TIME, Frame};

const FRAME_MS: u64 = FRAME_TIME.as_millis() as u64;
/// How long a caller hears silence between prompts before hold music starts.
const SILENCE_MAX_MS: u64 = 3_000;
/// The pause after which a key no longer belongs to the previous answer.
const SURPLUS_MS: u64 = 1_500;
/// The pause that ends a run of surplus sensitive digits. Callers pause between the groups of a card number.
const SENSITIVE_SURPLUS_MS: u64 = 3_000;
/// The maximum number of keys that a caller can type ahead.
const TYPE_AHEAD_MAX: usize = 64;

pub(super) enum Instruction {
    Play {
        samples: VecDeque<i16>,
        interruptible: bool,
    },
    DiscardKeys,
    Collect(IvrInput, oneshot::Sender<Answer>),
    /// Replies once all earlier instructions are done.
    Drain(oneshot::Sender<()>),
}

#[cfg_attr(test, derive(Debug, PartialEq))]
pub(super) enum Answer {
    Keys(String),
    Speech(Vec<i16>),
    Silence,
}

#[derive(Default)]
pub(crate) struct Player {
    instructions: Option<mpsc::UnboundedReceiver<Instruction>>,
    current: Option<Instruction>,
    /// The keys that no question has consumed yet.
    keys: VecDeque<char>,
    /// The keys of the answer in progress.
    digits: String,
    utterance: Utterance,
    /// The time since the last prompt or key.
    idle_ms: u64,
    /// The question that just ended without its terminator, and how much longer the keypad must be quiet.
    unterminated: Option<(IvrInput, u64)>,
}

impl Player {
    pub(super) fn connect(&mut self) -> mpsc::UnboundedSender<Instruction> {
        let (sender, instructions) = mpsc::unbounded_channel();
        self.instructions = Some(instructions);
        sender
    }

    /// Takes the caller's key and audio for one frame. Returns what the caller hears, or `None` for hold music.
    pub(crate) fn tick(&mut self, key: Option<char>, audio: &Frame) -> Option<Frame> {
        if self.keys.len() < TYPE_AHEAD_MAX {
            self.keys.extend(key);
        }
        self.drop_surplus_keys();
        self.idle_ms += FRAME_MS;
        while let Some(instruction) = self.current.take().or_else(|| self.next_instruction()) {
            match instruction {
                Instruction::DiscardKeys => self.keys.clear(),
                Instruction::Play { samples, interruptible }
                    if samples.is_empty() || (interruptible && !self.keys.is_empty()) => {}
                Instruction::Play {
                    mut samples,
                    interruptible,
                } => {
                    let frame = std::array::from_fn(|_| samples.pop_front().unwrap_or(0));
                    (self.current, self.idle_ms) = (Some(Instruction::Play { samples, interruptible }), 0);
                    return Some(frame);
                }
                Instruction::Collect(input, reply) => {
                    if self.awaits_quiet_keypad() {
                        self.idle_ms = 0;
                    } else {
                        self.unterminated.take_if(|(previous, _)| previous.sensitive);
                    }
                    match self.collect(&input, audio) {
                        Some(answer) => {
                            (self.utterance, self.idle_ms) = (Utterance::default(), 0);
                            let _ = reply.send(answer);
                        }
                        None => self.current = Some(Instruction::Collect(input, reply)),
                    }
                    return Some([0; FRAME]);
                }
                // Surplus sensitive digits must not reach an agent or a recording.
                Instruction::Drain(reply) if self.awaits_quiet_keypad() => {
                    self.current = Some(Instruction::Drain(reply));
                    break;
                }
                Instruction::Drain(reply) => _ = reply.send(()),
            }
        }
        (self.idle_ms < SILENCE_MAX_MS).then_some([0; FRAME])
    }

    fn next_instruction(&mut self) -> Option<Instruction> {
        let instruction = self.instructions.as_mut()?.try_recv().ok()?;
        self.idle_ms = 0;
        Some(instruction)
    }

    /// Returns whether the caller may still be typing a sensitive answer that has ended.
    fn awaits_quiet_keypad(&self) -> bool {
        self.unterminated
            .is_some_and(|(input, left_ms)| input.sensitive && left_ms > 0)
    }

    /// Drops the keys that continue a finished answer: a terminator that was not needed, and surplus sensitive digits,
    /// which the next question would store. Those are dropped until its prompt has ended and the keypad is quiet.
    fn drop_surplus_keys(&mut self) {
        let Some((input, mut left_ms)) = self.unterminated.take() else {
            return;
        };
        while let Some(&key) = self.keys.front() {
            let is_terminator = Some(key) == input.terminator;
            if is_terminator || input.sensitive {
                self.keys.pop_front();
            }
            if is_terminator || !input.sensitive {
                return;
            }
            left_ms = SENSITIVE_SURPLUS_MS;
        }
        self.unterminated = (input.sensitive || left_ms > 0).then_some((input, left_ms.saturating_sub(FRAME_MS)));
    }

    /// Returns the answer once it is complete. Keys take precedence over speech.
    fn collect(&mut self, input: &IvrInput, audio: &Frame) -> Option<Answer> {
        while self.digits.len() < usize::from(input.max_digits)
            && let Some(key) = self.keys.pop_front()
        {
            if Some(key) == input.terminator {
                return Some(Answer::Keys(std::mem::take(&mut self.digits)));
            }
            self.digits.push(key);
            self.idle_ms = 0;
        }
        if self.digits.is_empty() {
            if input.speech
                && let Some(samples) = self.utterance.push(audio)
            {
                return Some(Answer::Speech(samples));
            }
            return (self.idle_ms >= input.timeout_ms && !self.utterance.has_started).then(|| {
                self.unterminated = input.sensitive.then_some((*input, SURPLUS_MS));
                Answer::Silence
            });
        }
        (self.digits.len() >= usize::from(input.max_digits) || self.idle_ms >= input.digit_timeout_ms).then(|| {
            self.unterminated = Some((*input, SURPLUS_MS));
            Answer::Keys(std::mem::take(&mut self.digits))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUIET: Frame = [0; FRAME];
    const PROMPT: Frame = [7; FRAME];
    const FOUR_DIGITS: IvrInput = IvrInput {
        timeout_ms: 5_000,
        digit_timeout_ms: 2_000,
        max_digits: 4,
        terminator: Some('#'),
        speech: false,
        sensitive: false,
    };

    /// Plays a prompt of one second and then collects an answer.
    fn ask(player: &mut Player, input: IvrInput, interruptible: bool) -> oneshot::Receiver<Answer> {
        let (instructions, (reply, answer)) = (player.connect(), oneshot::channel());
        let samples = PROMPT.repeat(50).into();
        assert!(instructions.send(Instruction::Play { samples, interruptible }).is_ok());
        assert!(instructions.send(Instruction::Collect(input, reply)).is_ok());
        answer
    }

    fn press(player: &mut Player, keys: &str) {
        keys.chars().for_each(|key| _ = player.tick(Some(key), &QUIET));
    }

    /// Advances time, and returns how many frames of the prompt played.
    fn run(player: &mut Player, ms: u64, audio: &Frame) -> usize {
        (0..ms / FRAME_MS)
            .filter(|_| player.tick(None, audio) == Some(PROMPT))
            .count()
    }

    #[test]
    fn a_key_stops_only_an_interruptible_prompt() {
        for (interruptible, remaining) in [(true, 0), (false, 38)] {
            let mut player = Player::default();
            let mut answer = ask(&mut player, FOUR_DIGITS, interruptible);
            assert_eq!(run(&mut player, 200, &QUIET), 10);
            press(&mut player, "1#");
            assert_eq!(run(&mut player, 1_000, &QUIET), remaining);
            assert_eq!(answer.try_recv(), Ok(Answer::Keys("1".to_owned())));
        }
    }

    #[test]
    fn keys_typed_ahead_answer_later_questions_unless_they_continue_a_sensitive_one() {
        for (keys, sensitive, second) in [
            ("123456#", false, Answer::Keys("56".to_owned())),
            ("1234#56#", false, Answer::Keys("56".to_owned())),
            ("1234#56#", true, Answer::Keys("56".to_owned())),
            ("123456#", true, Answer::Silence),
        ] {
            let mut player = Player::default();
            press(&mut player, keys);
            let mut answer = ask(
                &mut player,
                IvrInput {
                    sensitive,
                    ..FOUR_DIGITS
                },
                true,
            );
            assert_eq!(run(&mut player, 20, &QUIET), 0);
            assert_eq!(answer.try_recv(), Ok(Answer::Keys("1234".to_owned())));
            let mut answer = ask(&mut player, FOUR_DIGITS, true);
            run(&mut player, 7_000, &QUIET);
            assert_eq!(answer.try_recv(), Ok(second), "{keys}");
        }
    }

    #[test]
    fn late_sensitive_digits_do_not_answer_the_next_question() {
        for keys in ["", "12", "1234"] {
            let mut player = Player::default();
            let mut answer = ask(
                &mut player,
                IvrInput {
                    sensitive: true,
                    ..FOUR_DIGITS
                },
                true,
            );
            press(&mut player, keys);
            run(&mut player, 10_000, &QUIET);
            assert!(answer.try_recv().is_ok());
            let mut answer = ask(&mut player, FOUR_DIGITS, true);
            press(&mut player, "56");
            assert_eq!(run(&mut player, 2_500, &QUIET), 48);
            press(&mut player, "78");
            run(&mut player, 7_000, &QUIET);
            press(&mut player, "9#");
            assert_eq!(answer.try_recv(), Ok(Answer::Keys("9".to_owned())), "{keys}");
        }
    }

    #[test]
    fn timeouts_start_after_the_prompt_and_after_each_key() {
        for (keys, ms, expected) in [
            ("", 6_000, Answer::Silence),
            ("12", 2_000, Answer::Keys("12".to_owned())),
        ] {
            let mut player = Player::default();
            let mut answer = ask(&mut player, FOUR_DIGITS, true);
            press(&mut player, keys);
            run(&mut player, ms - 100, &QUIET);
            assert!(answer.try_recv().is_err());
            run(&mut player, 200, &QUIET);
            assert_eq!(answer.try_recv(), Ok(expected));
        }
    }

    #[test]
    fn speech_ends_at_a_pause_and_a_click_does_not_start_it() {
        let mut player = Player::default();
        let mut answer = ask(
            &mut player,
            IvrInput {
                speech: true,
                ..FOUR_DIGITS
            },
            true,
        );
        for (ms, level) in [(1_200, 0), (40, 9_000), (4_000, 0), (2_000, 4_000), (900, 400)] {
            run(&mut player, ms, &[level; FRAME]);
            assert!(answer.try_recv().is_err());
        }
        run(&mut player, 200, &[400; FRAME]);
        let Ok(Answer::Speech(samples)) = answer.try_recv() else {
            panic!("expected speech");
        };
        assert_eq!(samples.iter().filter(|sample| **sample == 4_000).count(), 16_000);
    }

    #[test]
    fn a_long_wait_for_the_cluster_is_filled_with_music() {
        let mut player = Player::default();
        assert_eq!(player.tick(None, &QUIET), Some(QUIET));
        run(&mut player, SILENCE_MAX_MS, &QUIET);
        assert_eq!(player.tick(None, &QUIET), None);
    }
}
