//! Regression tests. `kaiwa-bench retrieval` measures accuracy on independent data.

use super::*;

fn entry(group: usize, language: &str, title: &str, text: &str) -> Entry {
    let document = Document::new(&Content {
        language,
        title,
        text,
        ..Content::default()
    });
    Entry {
        document: Arc::new(document),
        group,
        is_restricted: false,
    }
}

fn answer(index: &Index, query: &Query<'_>) -> Option<usize> {
    index
        .search(query)
        .first()
        .filter(|best| best.confidence >= DEFAULT_THRESHOLD)
        .map(|best| best.entry)
}

#[test]
fn keywords_find_the_sample_articles() {
    let file: serde_json::Value = toml::from_str(include_str!("../../../../../ops/bots/articles.toml")).unwrap();
    let articles = file["article"].as_array().unwrap();
    let mut entries = Vec::new();
    for (group, article) in articles.iter().enumerate() {
        for language in ["en", "ja"] {
            let [title, text] = ["title", "text"].map(|field| article[field][language].as_str().unwrap());
            entries.push(entry(group, language, title, text));
        }
    }
    let index = Index::new(entries);
    let mut missed = Vec::new();
    for line in include_str!("questions.tsv").lines().skip(1) {
        let [language, expected, question] = Vec::from_iter(line.split('\t'))[..] else {
            panic!("{line}")
        };
        let query = Query::new(question, language);
        let is_expected = |found: &Match| articles[index.entries[found.entry].group]["name"] == expected;
        if expected == "-" {
            assert_eq!(answer(&index, &query), None, "{question}");
        } else if !index.search(&query).iter().any(is_expected) {
            missed.push(question);
        }
    }
    assert!(missed.len() <= 7, "{missed:?}");
}

#[test]
fn a_single_article_does_not_answer_everything() {
    let index = Index::new(vec![entry(
        0,
        "en",
        "Refunds",
        "How can I get one? We refund you within five days.",
    )]);
    for question in ["When do I get my refund?", "refnuds"] {
        assert_eq!(answer(&index, &Query::new(question, "en")), Some(0), "{question}");
    }
    for question in ["How can I get a job?", "Is it going to snow in five weeks?", "?", ""] {
        assert_eq!(answer(&index, &Query::new(question, "en")), None, "{question}");
    }
}

#[test]
fn keywords_match_prefixes_compounds_and_long_messages() {
    let index = Index::new(vec![
        entry(0, "en", "Cancel your membership", "Open your profile."),
        entry(1, "en", "If you cannot log in", "Reset your password."),
        entry(2, "en", "The bike will not unlock", "Scan the QR code again."),
    ]);
    let long = "Hi there, I was on my way to work this morning in the rain and scanned the QR code but the bike would \
                not unlock, can you help? Thanks, Jo";
    for (expected, question) in ["canc", "cant login", long].into_iter().enumerate() {
        assert_eq!(
            answer(&index, &Query::new(question, "en")),
            Some(expected),
            "{question}"
        );
    }
}

#[test]
fn one_translation_is_returned_and_restricted_entries_are_hidden() {
    let index = Index::new(vec![
        entry(0, "en", "PayPal", ""),
        entry(0, "ja", "PayPal", ""),
        Entry {
            is_restricted: true,
            ..entry(1, "en", "PayPal disputes", "")
        },
    ]);
    let found = |query: Query<'_>| Vec::from_iter(index.search(&query).iter().map(|found| found.entry));
    assert_eq!(found(Query::new("PayPal", "en-GB")), [0]);
    assert_eq!(found(Query::new("PayPal", "ja")), [1]);
    assert_eq!(found(Query::new("PayPalは使えますか", "en")), [1]);
    assert_eq!(
        found(Query {
            include_restricted: true,
            ..Query::new("PayPal", "en")
        }),
        [0, 2]
    );
}

#[test]
fn the_excerpt_of_a_long_article_has_the_matching_sentence() {
    let filler = "The café's device has a lid. ".repeat(500);
    let index = Index::new(vec![entry(
        0,
        "en",
        "Manual",
        &format!("{filler}Descale it with vinegar. {filler}"),
    )]);
    let found = index.search(&Query::new("How do I descale the device?", "en"));
    let excerpt = index.entries[0].document.excerpt(found[0].sentence, 400);
    assert!(
        excerpt.contains("vinegar") && excerpt.ends_with('.') && excerpt.len() <= 400,
        "{excerpt}"
    );
}

#[test]
fn a_long_article_among_short_ones_can_be_the_answer() {
    let manual = "The tank holds two liters. ".repeat(200) + "\nLimescale\nRemove limescale with citric acid.";
    let mut entries = Vec::from_iter((0..20).map(|group| entry(group, "en", "Shipping", "We ship on weekdays.")));
    entries.push(entry(20, "en", "Manual", &manual));
    let query = Query::new("How do I remove limescale?", "en");
    assert_eq!(answer(&Index::new(entries), &query), Some(20));
}

#[test]
fn a_cosine_counts_only_above_the_models_baseline() {
    for (baseline, expected) in [(0.0_f32, Some(0)), (0.75, None)] {
        let index = Index::new(vec![entry(0, "en", "Refunds", "")]);
        let document = &index.entries[0].document;
        document.set_vectors(vec![Quantized::new(&[1.0, 0.0]); document.passage_count()]);
        let query = Query {
            embedding: Some(Embedding {
                vector: vec![0.8, 0.6],
                unrelated: Arc::from([vec![1.0, 0.0], vec![baseline, baseline.acos().sin()]]),
            }),
            ..Query::new("money back", "en")
        };
        assert_eq!(answer(&index, &query), expected);
    }
}
