//! Groups short texts by subject and names the groups.
//!
//! The method is agglomerative clustering with average linkage, so the number of groups follows from a similarity
//! threshold. Similarity is the cosine of TF-IDF vectors, mixed with that of sentence embeddings where texts have them.

mod labels;
mod linkage;
mod phrases;
mod words;

use std::cmp::Reverse;

use self::linkage::Similarities;
use self::words::Corpus;
pub use self::words::has_subject;
use crate::vector::dot;

/// The share of the embeddings in the similarity of two texts that both have one.
const EMBEDDING_WEIGHT: f32 = 0.8;

/// How much the texts of a group have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Granularity {
    /// They are about the same subject.
    Topic,
    /// One article could answer them.
    Question,
}

impl Granularity {
    /// Returns the mean similarity at which two groups merge, without and with embeddings.
    fn thresholds(self) -> (f32, f32) {
        match self {
            Self::Topic => (0.1, 0.37),
            Self::Question => (0.18, 0.44),
        }
    }
}

/// A text to group.
#[derive(Clone, Copy, Debug)]
pub struct Document<'a> {
    /// The text.
    pub text: &'a str,
    /// Its embedding, as a unit vector.
    pub embedding: Option<&'a [f32]>,
    /// How often the text occurred. It affects labels and order, but not which texts are grouped.
    pub count: usize,
}

/// A group of texts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// A whole phrase that is frequent in the group and rare outside it.
    pub label: String,
    /// The indexes of the documents, with the most typical one first.
    pub members: Vec<usize>,
}

/// Partitions distinct texts into groups, largest first. The result is deterministic.
///
/// `baseline` is the embedding model's mean cosine of unrelated texts.
///
/// Time and memory are quadratic: 3,000 documents take 36 MB.
pub fn cluster(documents: &[Document<'_>], granularity: Granularity, baseline: f32) -> Vec<Cluster> {
    let corpus = Corpus::new(documents.iter().map(|document| document.text));
    let (lexical_threshold, mixed_threshold) = granularity.thresholds();
    // In units of the threshold, so that pairs with and without embeddings can be averaged.
    let similarities = Similarities::new(documents.len(), |a, b| {
        let lexical = corpus.cosine(a, b);
        match documents[a].embedding.zip(documents[b].embedding) {
            Some((a, b)) => {
                let semantic = (dot(a, b) - baseline) / (1.0 - baseline);
                (EMBEDDING_WEIGHT * semantic + (1.0 - EMBEDDING_WEIGHT) * lexical) / mixed_threshold
            }
            None => lexical / lexical_threshold,
        }
    });
    let counts: Vec<usize> = documents.iter().map(|document| document.count).collect();
    let mut groups = similarities.clone().merge_above(1.0);
    groups.sort_by_cached_key(|group| Reverse(group.iter().map(|&member| counts[member]).sum::<usize>()));
    let mut clusters: Vec<Cluster> = Vec::new();
    for group in groups {
        let centrality = |a: usize| -> f32 { group.iter().map(|&b| similarities.get(a, b) * counts[b] as f32).sum() };
        let mut ranked: Vec<(f32, usize)> = group.iter().map(|&member| (centrality(member), member)).collect();
        ranked.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        let members: Vec<usize> = ranked.into_iter().map(|(_, member)| member).collect();
        let mut phrases = labels::candidates(&corpus, &members, &counts).into_iter();
        let unused = phrases.find(|phrase| clusters.iter().all(|other| !other.label.eq_ignore_ascii_case(phrase)));
        let label = unused.unwrap_or_else(|| labels::excerpt(documents[members[0]].text));
        clusters.push(Cluster { label, members });
    }
    clusters
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(texts: &[&str], embeddings: &[[f32; 2]]) -> Vec<(Vec<usize>, String)> {
        let documents: Vec<Document<'_>> = (0..texts.len())
            .map(|index| Document {
                text: texts[index],
                embedding: embeddings.get(index).map(|vector| vector.as_slice()),
                count: 1,
            })
            .collect();
        let mut found = Vec::new();
        for Cluster { label, mut members } in cluster(&documents, Granularity::Topic, 0.0) {
            members.sort_unstable();
            found.push((members, label));
        }
        found.sort();
        found
    }

    #[test]
    fn english_and_japanese_are_grouped_and_named_without_a_model() {
        let texts = [
            "How do I reset my password?",
            "How do I buy a gift card?",
            "I can't reset my password",
            "My gift card 4711 expired",
            "領収書の発行をお願いします",
            "パスワードの変更をお願いします",
            "領収書の発行はできますか",
            "パスワードの変更はできますか",
        ];
        let expected = [
            ([0, 2], "Reset my password"),
            ([1, 3], "Gift card"),
            ([4, 6], "領収書の発行"),
            ([5, 7], "パスワードの変更"),
        ];
        assert_eq!(
            groups(&texts, &[]),
            expected.map(|(members, label)| (members.to_vec(), label.to_owned()))
        );
        assert!(groups(&[], &[]).is_empty());
    }

    #[test]
    fn a_question_that_many_customers_repeat_is_named_by_a_whole_phrase() {
        for (text, expected) in [
            ("When will the red running shoes be back on sale?", "Red running shoes"),
            (
                "Can I freeze my City Gym membership while I am abroad?",
                "Freeze my City Gym membership",
            ),
            ("The smoke alarm beeps too often", "Smoke alarm"),
            ("My boarding pass never loads", "Boarding pass"),
            ("Our garden table arrived damaged", "Garden table"),
            ("When does the winter sale begin?", "Winter sale"),
            ("Is the hotel breakfast vegan?", "Hotel breakfast"),
            ("My dishwasher leaks soapy water", "Dishwasher"),
            ("They are too tight, these boots", "Boots"),
            ("Booking number 5521: where is my voucher?", "Voucher"),
            ("Where is my parking permit?", "Parking permit"),
            ("I need a proof of purchase before Friday", "Proof of purchase"),
            ("The built-in microphone stopped after two days", "Built-in microphone"),
            ("I can't log in since yesterday", "Log in"),
            ("Guten Tag, meine Rechnung ist nicht da", "Rechnung"),
            ("クレジットカード決済のエラーについて", "クレジットカード決済のエラー"),
        ] {
            assert_eq!(groups(&[text], &[])[0].1, expected);
        }
    }

    #[test]
    fn a_text_without_a_phrase_is_shortened_after_a_word() {
        let text = "Dlaczego moje zamówienie nadal jeszcze czeka spakowane magazynie centralnym";
        let expected = "Dlaczego moje zamówienie nadal jeszcze czeka spakowane…";
        assert_eq!(groups(&[text], &[])[0].1, expected);
    }

    #[test]
    fn embeddings_join_texts_without_a_common_word() {
        let texts = ["Refund please", "I want my money back", "Opening hours"];
        assert_eq!(groups(&texts, &[]).len(), 3);
        assert_eq!(groups(&texts, &[[1.0, 0.0], [0.96, 0.28], [0.0, 1.0]])[0].0, [0, 1]);
    }

    #[test]
    fn greetings_numbers_and_addresses_have_no_subject() {
        for text in [
            "Hi, I have a question",
            "A-1042",
            "ann@example.com",
            "お世話になっております。",
        ] {
            assert!(!has_subject(text), "{text}");
        }
        assert!(has_subject("Refund?") && has_subject("返品したい"));
    }
}
