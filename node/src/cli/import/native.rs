//! Imports kaiwa's own format, whose lines are sent as they are.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

use import::record::Kind;
use protocol::import::{REQUEST_MAX_BYTES, REQUEST_MAX_LINES};

use super::client::Client;
use super::report::{Entry, Outcome, Report};
use crate::cli::CliError;

pub(super) async fn import(path: &str, client: &Client, report: &mut Report) -> Result<(), CliError> {
    let unreadable = |error: io::Error| CliError::Usage(format!("{path}: {error}"));
    let input: Box<dyn Read> = match path {
        "-" => Box::new(io::stdin()),
        _ => Box::new(File::open(path).map_err(unreadable)?),
    };
    let mut input = BufReader::new(input);
    let (mut request, mut line, mut number) = (Request::default(), Vec::new(), 0_u64);
    while read_line(&mut input, &mut line).map_err(unreadable)? {
        number += 1;
        let location = format!("{path}:{number}");
        if line.len() > REQUEST_MAX_BYTES {
            let reason = format!("the line is longer than {REQUEST_MAX_BYTES} bytes");
            report.add(Entry::new(Kind::Conversation, None, location).with(Outcome::Failed, reason))?;
            continue;
        }
        if request.locations.len() == REQUEST_MAX_LINES || request.body.len() + line.len() > REQUEST_MAX_BYTES {
            std::mem::take(&mut request).send(client, report).await?;
        }
        request.body.extend_from_slice(&line);
        request.locations.push(location);
    }
    request.send(client, report).await
}

/// Reads the next line with its terminator. Returns `false` at the end of the input. Of a line that is too long for a
/// request, only enough is kept to show that.
fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    input
        .by_ref()
        .take(REQUEST_MAX_BYTES as u64 + 1)
        .read_until(b'\n', line)?;
    if line.len() > REQUEST_MAX_BYTES && !line.ends_with(b"\n") {
        input.skip_until(b'\n')?;
    }
    Ok(!line.is_empty())
}

#[derive(Default)]
struct Request {
    body: Vec<u8>,
    /// The place in the file of each line in `body`.
    locations: Vec<String>,
}

impl Request {
    async fn send(self, client: &Client, report: &mut Report) -> Result<(), CliError> {
        let response = client.import("conversations", &self.body, client.dry_run).await?;
        report.summary.messages += response.messages;
        for result in response.results {
            let location = self.locations.get((result.line as usize).saturating_sub(1));
            let entry = Entry::new(
                Kind::Conversation,
                result.external_id.clone(),
                location.cloned().unwrap_or_default(),
            );
            report.add(entry.with_result(result))?;
        }
        Ok(())
    }
}
