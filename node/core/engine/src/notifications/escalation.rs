//! The rule by which something unread moves from the screen to a push notification, and then to email.
//!
//! Each step gives the person time to read before the next one. A step that cannot reach them is skipped without a
//! wait, and nothing is sent once they have read.

use std::time::Duration;

/// How long a person who is present has to read something on the screen.
pub const SCREEN_WAIT: Duration = Duration::from_secs(60);
/// How long a person has to react to a push notification.
pub const PUSH_WAIT: Duration = Duration::from_secs(5 * 60);

/// A way to reach a person who has not read something on the screen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A push notification to each of their devices.
    Push,
    /// An email.
    Email,
}

/// What is known about a person and one thing that they should read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    /// The time since it happened.
    pub age: Duration,
    /// Whether they have read it.
    pub is_read: bool,
    /// Whether they have the application or the chat open.
    pub is_present: bool,
    /// Whether a push notification is wanted, possible and not yet attempted.
    pub can_push: bool,
    /// The time since a push service accepted a notification of it.
    pub pushed_ago: Option<Duration>,
    /// Whether an email is wanted, possible and not yet sent.
    pub can_email: bool,
}

impl Situation {
    /// Returns the next step and the time until it is due, or `None` if nothing more is to be sent.
    ///
    /// Ask again before taking a step that was not due at once, because the person may have read or left meanwhile.
    pub fn next(self) -> Option<(Step, Duration)> {
        let on_screen = match self.is_present {
            true => SCREEN_WAIT.saturating_sub(self.age),
            false => Duration::ZERO,
        };
        let after_push = self.pushed_ago.map(|ago| PUSH_WAIT.saturating_sub(ago));
        match self {
            Self { is_read: true, .. } => None,
            Self { can_push: true, .. } => Some((Step::Push, on_screen)),
            Self { can_email: true, .. } => Some((Step::Email, on_screen.max(after_push.unwrap_or_default()))),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_waits_only_for_one_that_could_reach_the_person() {
        let ten = Duration::from_secs(10);
        let mut person = Situation {
            age: ten,
            is_present: true,
            can_push: true,
            can_email: true,
            ..Situation::default()
        };
        assert_eq!(person.next(), Some((Step::Push, SCREEN_WAIT - ten)));
        person.is_present = false;
        assert_eq!(person.next(), Some((Step::Push, Duration::ZERO)));
        person.can_push = false;
        assert_eq!(person.next(), Some((Step::Email, Duration::ZERO)));
        person.pushed_ago = Some(ten);
        assert_eq!(person.next(), Some((Step::Email, PUSH_WAIT - ten)));
        person.is_read = true;
        assert_eq!(person.next(), None);
    }
}
