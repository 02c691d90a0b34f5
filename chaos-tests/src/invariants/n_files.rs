//! N: a file that was acknowledged can be had from every node, as it was sent.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    super::none_wrong(evidence.files.as_ref(), "files")
}
