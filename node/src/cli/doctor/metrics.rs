//! A reader for the Prometheus text format, as a node writes it.

/// One series and its value. Label values keep their escape sequences.
#[derive(Debug, PartialEq)]
pub(super) struct Sample {
    pub(super) name: String,
    pub(super) labels: Vec<(String, String)>,
    pub(super) value: f64,
}

impl Sample {
    fn parse(line: &str) -> Option<Self> {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, mut rest) = series.split_once('{').unwrap_or((series, "}"));
        let mut labels = Vec::new();
        while rest != "}" {
            let (label, quoted) = rest.trim_start_matches(',').split_once("=\"")?;
            let end = closing_quote(quoted)?;
            labels.push((label.to_owned(), quoted[..end].to_owned()));
            rest = &quoted[end + 1..];
        }
        Some(Self {
            name: name.to_owned(),
            labels,
            value: value.parse().ok()?,
        })
    }

    pub(super) fn label(&self, name: &str) -> Option<&str> {
        let (_, value) = self.labels.iter().find(|(label, _)| label == name)?;
        Some(value.as_str())
    }
}

fn closing_quote(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (index, byte) in text.bytes().enumerate() {
        if byte == b'"' && !is_escaped {
            return Some(index);
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    None
}

/// The samples of one scrape.
#[derive(Debug)]
pub(super) struct Scrape(pub(super) Vec<Sample>);

impl Scrape {
    /// Returns `None` if any line is malformed.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.map(Sample::parse).collect::<Option<Vec<_>>>().map(Self)
    }

    pub(super) fn series(&self, name: &'static str) -> impl Iterator<Item = &Sample> {
        self.0.iter().filter(move |sample| sample.name == name)
    }

    /// Returns the value of a metric that has a single series.
    pub(super) fn value(&self, name: &'static str) -> Option<f64> {
        self.series(name).next().map(|sample| sample.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_value_cannot_pose_as_another_label() {
        let sample = Sample::parse(r#"waiting{queue="a\",reason=\"b} \\",shard="2"} 1.5"#).unwrap();
        assert_eq!(sample.label("queue"), Some(r#"a\",reason=\"b} \\"#));
        assert_eq!((sample.label("reason"), sample.label("shard")), (None, Some("2")));
        assert_eq!(sample.value, 1.5);
    }

    #[test]
    fn other_text_is_not_an_empty_scrape() {
        assert!(Scrape::parse("<html>Bad gateway</html>").is_none());
        assert_eq!(Scrape::parse("# HELP up\n\nup 1\n").unwrap().value("up"), Some(1.0));
    }
}
