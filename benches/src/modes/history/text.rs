//! Generates support conversations from a seed.
//!
//! A message is often a stock sentence with names and numbers, followed by words whose frequencies follow Zipf's law.
//! The frequent words are real, and the long tail is made up. This gives the vocabulary and the entropy that determine
//! the size of an index and of compressed text. A small word list would make both look far too good.

use std::fmt::Write;
use std::sync::LazyLock;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rand_distr::{LogNormal, Zipf};

/// A word that occurs in many conversations.
pub(super) const COMMON_WORD: &str = "parcel";

const JAPANESE_SHARE: f64 = 0.1;
const TEMPLATE_SHARE: f64 = 0.6;
const VOCABULARY_SIZE: f64 = 50_000.0;
/// With [`LENGTH_SIGMA`], and the last word that exceeds the length, this makes messages about 97 bytes on average.
const MEDIAN_BYTES: f64 = 81.0;
const LENGTH_SIGMA: f64 = 0.55;

/// The vocabulary and stock sentences of a language. In a sentence, `#` stands for the order number, `@` for the
/// customer's name, `%` for a small number, `$` for a tracking code and `*` for a word.
struct Language {
    code: &'static str,
    /// Real words, the most frequent first.
    words: Vec<&'static str>,
    /// The parts of made-up words.
    syllables: Vec<&'static str>,
    /// What can follow a word within a sentence.
    separators: Vec<&'static str>,
    /// What can end a sentence.
    endings: Vec<&'static str>,
    given_names: Vec<&'static str>,
    customer: Vec<&'static str>,
    agent: Vec<&'static str>,
}

fn list(items: &'static str) -> Vec<&'static str> {
    items.split('|').collect()
}

static ENGLISH: LazyLock<Language> = LazyLock::new(|| Language {
    code: "en",
    words: list(
        "the|I|to|you|and|it|a|is|my|for|that|order|have|can|not|this|your|on|was|with|we|be|please|but|will|in|of|\
         me|if|so|do|thanks|account|just|when|parcel|there|been|would|from|delivery|get|now|email|check|refund|help|\
         still|what|one|sent|today|number|card|back|need|again|know|address|item|time|days|see|should|payment|sorry|\
         received|new|about|already|return|could|because|yesterday|tomorrow|week|wrong|charged|password|invoice|size|\
         shipping|tracking|cancel|change|arrived|link|code|store|price|app|website|phone|replacement|label|missing|\
         broken|late|before|after|twice|moment|update|confirm|available|discount|subscription|warehouse|courier|box|\
         color|blue|black|small|large|jacket|shoes|lamp|charger|table|gift|receipt|bank|balance|error|page|login|\
         photo|damaged|exchange|warranty|weekend|morning|afternoon|neighbor|door|street|expected|ordered|tried|says|\
         shows|working|possible|instead|another|anything|everything|unfortunately|usually|business|manager|details",
    ),
    syllables: list(
        "ba|ber|bol|ca|cen|cor|da|del|dun|el|en|fa|fin|for|ga|gen|gro|ha|hil|im|jo|ka|kel|la|len|lo|ma|mer|mi|mon|na|\
         nel|no|or|pa|per|pli|qua|ra|ren|ro|sa|sel|shi|sto|ta|ter|thu|tion|to|ul|un|va|ver|vo|wa|wen|ex|yo|zu|ing|ed|\
         ly|est",
    ),
    separators: list(" | | | | | | | | | | |, "),
    endings: list(". |. |. |? |! "),
    given_names: list(
        "Anna|Ben|Carlos|Dana|Elif|Farid|Grace|Hugo|Ines|Jamal|Kate|Liam|Mei|Noah|Olga|Priya|Quinn|Rosa|Sam|Tariq|Uma|\
         Victor|Wendy|Yusuf|Zoe",
    ),
    customer: list(
        "Hi, where is my parcel? The order is #. |Order # has not arrived after % days. |I can't log in to the * app. |\
         I was charged twice for order #. |Hello, this is @. |The * in my order is damaged. |\
         Can I exchange the * for size %? |The tracking code $ shows nothing. |Please cancel order #. |\
         I returned the * % days ago. |The code $ does not work. |Could you send the invoice for #? |\
         My new address is % * Street. |Is the * back in stock? |Thanks, that helps. |No, I already tried that. ",
    ),
    agent: list(
        "Hello @, thanks for contacting us. |Let me look up order #. |I'm sorry about the *. |\
         Your parcel should arrive in % days. |The tracking code is $. |I have refunded %.% to your card. |\
         Could you send a photo of the *? |I've sent you a link to reset the password. |Your case number is $. |\
         A replacement * ships tomorrow. |One moment please, @. |The return label is valid for % days. |\
         I've updated the address on #. |That * is sold out for % more days. |Is there anything else I can do? |\
         I'll ask our * team. ",
    ),
});

static JAPANESE: LazyLock<Language> = LazyLock::new(|| Language {
    code: "ja",
    words: list(
        "注文|商品|確認|配送|荷物|返品|お願い|連絡|番号|住所|変更|返金|支払い|メール|本日|到着|予定|在庫|交換|サイズ|\
         アカウント|パスワード|請求書|キャンセル|昨日|明日|担当|店舗|送料|カード|エラー|画面|写真|破損|保証|東京都|\
         京都|大阪|午前|午後|再配達|領収書|クーポン|会員|登録|手続き|状況|対応",
    ),
    syllables: list(
        "山|川|田|中|本|木|水|金|土|日|月|火|電|気|品|物|書|店|会|社|通|信|定|期|料|理|生|活|用|具|色|形|新|古|高|安|\
         長|短|内|外|前|後|上|下|大|小|入|出|発|着|受|付|設|計|部|分|全|体|時|間|地|方|海|空",
    ),
    separators: list("の|の|を|が|は|に|で|と|も|から|について、|ですが、"),
    endings: list("です。|です。|でした。|ですか。|します。|ください。"),
    given_names: list("太郎|花子|健|美咲|翔太|陽菜|大輔|結衣|直樹|彩"),
    customer: list(
        "注文#がまだ届きません。|@と申します。|*を返品したいです。|ログインできません。|%日前に*を注文しました。|\
         追跡番号は$です。|*が壊れていました。|ありがとうございます。",
    ),
    agent: list(
        "@様、お待たせしました。|注文#を確認します。|%日以内にお届けします。|受付番号は$です。|\
         *の件、申し訳ございません。|%00円を返金しました。|*の写真をお送りください。|少々お待ちください。",
    ),
});

impl Language {
    fn push_word(&self, text: &mut String, rng: &mut ChaCha8Rng) {
        let zipf = Zipf::new(VOCABULARY_SIZE, 1.0).expect("the parameters are positive");
        let rank = rng.sample::<f64, _>(zipf) as usize - 1;
        match self.words.get(rank) {
            Some(word) => text.push_str(word),
            None => self.push_made_up(text, rank),
        }
    }

    /// Spells `number` in syllables, so that rarer words are longer, as in real languages.
    fn push_made_up(&self, text: &mut String, mut number: usize) {
        while number > 0 {
            text.push_str(self.syllables[number % self.syllables.len()]);
            number /= self.syllables.len();
        }
    }

    fn name(&self, rng: &mut ChaCha8Rng) -> String {
        let mut family = String::new();
        self.push_made_up(&mut family, rng.random_range(100..20_000));
        let given = pick(&self.given_names, rng);
        if family.is_ascii() {
            family[..1].make_ascii_uppercase();
            format!("{given} {family}")
        } else {
            format!("{family}{given}")
        }
    }

    fn message(&self, templates: &[&'static str], name: &str, order: u64, rng: &mut ChaCha8Rng) -> String {
        let lengths = LogNormal::new(MEDIAN_BYTES.ln(), LENGTH_SIGMA).expect("the deviation is finite");
        let length = rng.sample::<f64, _>(lengths) as usize;
        let mut text = String::new();
        if rng.random_bool(TEMPLATE_SHARE) {
            for symbol in pick(templates, rng).chars() {
                match symbol {
                    '#' => text.push_str(&order.to_string()),
                    '@' => text.push_str(name),
                    '%' => text.push_str(&rng.random_range(2..60_u32).to_string()),
                    '$' => {
                        let _ = write!(text, "{:010X}", rng.random::<u64>() >> 24);
                    }
                    '*' => self.push_word(&mut text, rng),
                    other => text.push(other),
                }
            }
        }
        while text.is_empty() || text.len() < length {
            self.push_word(&mut text, rng);
            let ends_sentence = text.len() + 3 >= length || rng.random_bool(0.1);
            text.push_str(pick(if ends_sentence { &self.endings } else { &self.separators }, rng));
        }
        text.truncate(text.trim_end().len());
        text
    }
}

fn pick(items: &[&'static str], rng: &mut ChaCha8Rng) -> &'static str {
    items[rng.random_range(0..items.len())]
}

/// The text of one conversation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Transcript {
    /// The language code, `en` or `ja`.
    pub language: &'static str,
    /// The customer's name.
    pub name: String,
    /// The messages. The customer writes the first, and then the agent and the customer take turns.
    pub messages: Vec<String>,
}

impl Transcript {
    /// Generates conversation `number`. The result depends only on the arguments.
    pub(crate) fn generate(seed: u64, number: u64, messages: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(number);
        let language: &Language = if rng.random_bool(JAPANESE_SHARE) {
            &JAPANESE
        } else {
            &ENGLISH
        };
        let name = language.name(&mut rng);
        let message = |turn: u64| {
            let templates = if is_customer_turn(turn) {
                &language.customer
            } else {
                &language.agent
            };
            language.message(templates, &name, order_number(number), &mut rng)
        };
        let messages = (0..messages).map(message).collect();
        Self {
            language: language.code,
            name,
            messages,
        }
    }

    /// Appends the [`unique_word`] for `number` to the first message.
    pub(super) fn mark(&mut self, number: u64) {
        let _ = write!(self.messages[0], " {}", unique_word(number));
    }

    pub(super) fn bytes(&self) -> u64 {
        self.messages.iter().map(|text| text.len() as u64).sum()
    }
}

pub(crate) fn is_customer_turn(turn: u64) -> bool {
    turn.is_multiple_of(2)
}

/// Returns the order number that conversation `number` is about.
pub(super) fn order_number(number: u64) -> u64 {
    10_000_000 + number * 7_919 % 90_000_000
}

/// Returns a word that generated text never contains, and that differs for each `number`.
pub(super) fn unique_word(number: u64) -> String {
    let letters: String = number
        .to_string()
        .bytes()
        .map(|digit| char::from(digit - b'0' + b'a'))
        .collect();
    format!("wisteria{letters}x")
}

/// Returns a term that an agent might search for: a common word, a rare word or an order number.
pub(crate) fn search_term(rng: &mut ChaCha8Rng, conversations: u64) -> String {
    let mut term = String::new();
    match rng.random_range(0..3_u8) {
        0 => term.push_str(pick(&ENGLISH.words[30..], rng)),
        1 => ENGLISH.push_made_up(&mut term, rng.random_range(1_000..VOCABULARY_SIZE as usize)),
        _ => term = order_number(rng.random_range(0..conversations)).to_string(),
    }
    term
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    fn sample() -> Vec<Transcript> {
        (0..1_000).map(|number| Transcript::generate(1, number, 10)).collect()
    }

    #[test]
    fn text_depends_only_on_the_seed_and_the_number() {
        assert_eq!(Transcript::generate(1, 7, 10), Transcript::generate(1, 7, 10));
        assert_ne!(Transcript::generate(1, 7, 10), Transcript::generate(2, 7, 10));
        assert_ne!(Transcript::generate(1, 7, 10), Transcript::generate(1, 8, 10));
    }

    #[test]
    fn messages_have_the_documented_length_and_languages() {
        let sample = sample();
        let mean_bytes = sample.iter().map(Transcript::bytes).sum::<u64>() / 10_000;
        assert!((92..=102).contains(&mean_bytes), "{mean_bytes}");
        let japanese = sample.iter().filter(|transcript| transcript.language == "ja").count();
        assert!((65..=135).contains(&japanese), "{japanese}");
    }

    #[test]
    fn vocabulary_has_a_long_tail_without_the_unique_word() {
        let sample = sample();
        let english = sample.iter().filter(|transcript| transcript.language == "en");
        let words: HashSet<&str> = english
            .flat_map(|transcript| &transcript.messages)
            .flat_map(|text| text.split(|c: char| !c.is_alphabetic()))
            .collect();
        assert!(words.len() > 10_000, "{}", words.len());
        assert!(words.contains(COMMON_WORD));
        assert!(!words.iter().any(|word| word.contains("wisteria")));
        assert_eq!(unique_word(120), "wisteriabcax");
    }
}
