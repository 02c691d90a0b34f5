//! N: a file that was acknowledged can be had from every node, as it was sent.

use anyhow::Result;

use super::Looked;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Looked> {
    super::none_wrong(evidence.files.as_ref(), "files")
}
