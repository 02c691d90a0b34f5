//! Invariant N: every file whose upload was acknowledged can be downloaded unchanged from every node.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    super::none_wrong(evidence.files.as_ref(), "files")
}
