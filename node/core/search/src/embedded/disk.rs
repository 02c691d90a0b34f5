//! The files of one index's segments, which are encrypted if the node has a storage key.
//!
//! A read decrypts and authenticates only the blocks that it needs, from a mapping of the file. Everything above this
//! module sees plain text, so checksums and checkpoints do not depend on a node's key. `meta.json` has no content of any
//! document, and is not encrypted.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime::wrapping::at_rest::{self, Blocks, StorageKey, Writer};
use tantivy::HasLen;
use tantivy::directory::error::OpenReadError;
use tantivy::directory::{Directory, FileHandle, FileSlice, MmapDirectory, OwnedBytes};

/// The encrypted copy of a file, until it replaces the file. tantivy ignores names that start with a dot.
const PARTIAL_FILE: &str = ".encrypting";

#[derive(Clone, Debug)]
pub(super) struct Disk {
    pub(super) path: PathBuf,
    pub(super) mapped: MmapDirectory,
    key: Option<StorageKey>,
}

impl Disk {
    pub(super) fn open(path: &Path, key: Option<&StorageKey>) -> tantivy::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            mapped: MmapDirectory::open(path)?,
            key: key.cloned(),
        })
    }

    /// Opens the directory again. Separate mappings keep the pages of a scan from staying in the resident memory.
    pub(super) fn reopen(&self) -> tantivy::Result<Self> {
        Self::open(&self.path, self.key.as_ref())
    }

    pub(super) fn handle(&self, name: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        let file = self.mapped.get_file_handle(name)?;
        let Some(key) = &self.key else { return Ok(file) };
        let failed = |error| OpenReadError::wrap_io_error(error, name.to_owned());
        let stored = FileSlice::new(file).read_bytes().map_err(failed)?;
        let blocks = Blocks::new(key, name.as_os_str().as_bytes(), stored.as_slice()).map_err(failed)?;
        Ok(Arc::new(EncryptedFile { stored, blocks }))
    }

    /// Returns the content of a file with its footer. It stays readable after the file is deleted.
    pub(super) fn read(&self, name: &Path) -> Result<FileSlice, OpenReadError> {
        self.handle(name).map(FileSlice::new)
    }

    /// Returns a writer for the content of the file `name`, which is complete after [`Writer::finish`].
    pub(super) fn writer<W: Write>(&self, name: &Path, to: W) -> io::Result<Writer<W>> {
        Writer::new(self.key.as_ref(), name.as_os_str().as_bytes(), to)
    }

    /// Encrypts a file that was written before the node had a key. A crash leaves it in one of the two forms.
    pub(super) fn encrypt(&self, name: &Path) -> io::Result<()> {
        if self.key.is_none() {
            return Ok(());
        }
        let (path, partial) = (self.path.join(name), self.path.join(PARTIAL_FILE));
        let (mut plain, mut start) = (File::open(&path)?, Vec::new());
        Read::take(&mut plain, at_rest::MAGIC_BYTES as u64).read_to_end(&mut start)?;
        if at_rest::is_encrypted(&start) {
            return Ok(());
        }
        let file = File::create(&partial)?;
        let mut copy = self.writer(name, BufWriter::with_capacity(256 << 10, &file))?;
        copy.write_all(&start)?;
        io::copy(&mut plain, &mut copy)?;
        copy.finish()?;
        copy.flush()?;
        file.sync_data()?;
        fs::rename(partial, path)
    }
}

#[derive(Debug)]
struct EncryptedFile {
    stored: OwnedBytes,
    blocks: Blocks,
}

impl HasLen for EncryptedFile {
    fn len(&self) -> usize {
        self.blocks.content_bytes()
    }
}

impl FileHandle for EncryptedFile {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        self.blocks.read(self.stored.as_slice(), range).map(OwnedBytes::new)
    }
}
