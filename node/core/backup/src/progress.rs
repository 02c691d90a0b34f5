//! Progress messages for backups and restores.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

/// The minimum time between two messages. A step that takes less prints none.
const INTERVAL_MS: u64 = 2_000;

/// Counts the bytes and objects of one step, and reports them on standard error.
pub struct Progress {
    step: String,
    /// The expected number of objects, or 0 if the step handles none.
    total_objects: usize,
    started: Instant,
    bytes: AtomicU64,
    objects: AtomicU64,
    reported_ms: AtomicU64,
}

impl Progress {
    /// Starts a step that handles `total_objects` objects, or only bytes if that is 0.
    pub fn new(step: impl Into<String>, total_objects: usize) -> Arc<Self> {
        Arc::new(Self {
            step: step.into(),
            total_objects,
            started: Instant::now(),
            bytes: AtomicU64::new(0),
            objects: AtomicU64::new(0),
            reported_ms: AtomicU64::new(0),
        })
    }

    pub(crate) fn add_object(&self, bytes: u64) {
        self.objects.fetch_add(1, Relaxed);
        self.add_bytes(bytes);
    }

    fn add_bytes(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Relaxed);
        let now_ms = self.started.elapsed().as_millis() as u64;
        if now_ms >= self.reported_ms.load(Relaxed) + INTERVAL_MS {
            self.reported_ms.store(now_ms, Relaxed);
            // A closed standard error must not stop the work.
            let _ = writeln!(io::stderr(), "{}", self.message());
        }
    }

    fn message(&self) -> String {
        let (step, mebibytes) = (&self.step, self.bytes.load(Relaxed) >> 20);
        match self.total_objects {
            0 => format!("{step}: {mebibytes} MiB"),
            total => format!(
                "{step}: {} of {total} objects, {mebibytes} MiB",
                self.objects.load(Relaxed)
            ),
        }
    }

    /// Wraps a reader or writer so that its bytes count as progress.
    pub fn track<T>(self: &Arc<Self>, inner: T) -> Tracked<T> {
        let progress = Arc::clone(self);
        Tracked { inner, progress }
    }
}

/// A reader or writer whose bytes count as progress.
pub struct Tracked<T> {
    /// The wrapped reader or writer.
    pub inner: T,
    progress: Arc<Progress>,
}

impl<R: Read> Read for Tracked<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.inner.read(buffer)?;
        self.progress.add_bytes(bytes as u64);
        Ok(bytes)
    }
}

impl<W: Write> Write for Tracked<W> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        let bytes = self.inner.write(buffer)?;
        self.progress.add_bytes(bytes as u64);
        Ok(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_counts_objects_and_tracked_bytes() {
        let progress = Progress::new("copying", 4);
        progress.add_object(2 << 20);
        progress.track(io::sink()).write_all(&vec![0; 1 << 20]).unwrap();
        assert_eq!(progress.message(), "copying: 1 of 4 objects, 3 MiB");
    }
}
