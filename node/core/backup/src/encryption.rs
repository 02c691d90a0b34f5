//! Encrypts backup files in the [age](https://age-encryption.org/v1) format, with the backup key as the passphrase.

use std::io::{self, Read, Write};
use std::iter;

use age::secrecy::SecretString;
use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, Encryptor, scrypt};
use anyhow::{Context, Result, anyhow};

/// The first bytes of an age file.
const AGE_MAGIC: &[u8; 8] = b"age-encr";

/// The scrypt work factor (base 2 logarithm of the cost) for encrypting backup files.
///
/// It is lower than the `age` default, which takes about a second per file to protect weak passphrases. That protection
/// is unnecessary for a long random key, and too slow for thousands of files.
const WORK_FACTOR: u8 = 12;
/// The highest scrypt work factor (base 2 logarithm of the cost) accepted for decryption. It is high enough for files
/// encrypted with the `age` tool. A fixed value is used because the default limit depends on the machine's speed.
const WORK_FACTOR_MAX: u8 = 20;

/// Returns a writer that encrypts to `output`. The file is incomplete until [`StreamWriter::finish`] is called.
///
/// # Errors
/// Fails if the header cannot be written.
pub fn encrypt<W: Write>(output: W, key: &str) -> Result<StreamWriter<W>> {
    let mut recipient = scrypt::Recipient::new(SecretString::from(key.to_owned()));
    recipient.set_work_factor(WORK_FACTOR);
    let encryptor = Encryptor::with_recipients(iter::once(&recipient as &dyn age::Recipient))?;
    Ok(encryptor.wrap_output(output)?)
}

/// Encrypts `content` if there is a key.
pub(crate) fn encrypt_all(content: Vec<u8>, key: Option<&str>) -> Result<Vec<u8>> {
    let Some(key) = key else { return Ok(content) };
    let mut writer = encrypt(Vec::new(), key)?;
    writer.write_all(&content)?;
    Ok(writer.finish()?)
}

/// Returns the whole content of `stored`, as [`decrypt`] reads it.
pub(crate) fn decrypt_all(stored: impl AsRef<[u8]> + Send + 'static, key: Option<&str>) -> Result<Vec<u8>> {
    let mut content = Vec::with_capacity(stored.as_ref().len());
    decrypt(io::Cursor::new(stored), key)?
        .read_to_end(&mut content)
        .context("the file is damaged")?;
    Ok(content)
}

/// Returns whether a file that starts with `header` is an age file.
pub fn is_encrypted(header: &[u8]) -> bool {
    header.starts_with(AGE_MAGIC)
}

/// Returns a reader of the content of `input`, which is decrypted if it is an age file. Reads fail if the file is damaged.
///
/// # Errors
/// Fails if the file is encrypted and `key` is missing or wrong.
pub fn decrypt(mut input: impl Read + Send + 'static, key: Option<&str>) -> Result<Box<dyn Read + Send>> {
    let mut magic = [0; 8];
    input.read_exact(&mut magic)?;
    let input = io::Cursor::new(magic).chain(input);
    if magic != *AGE_MAGIC {
        return Ok(Box::new(input));
    }
    let key = key.context("the file is encrypted: set KAIWA_BACKUP_KEY")?;
    let mut identity = scrypt::Identity::new(SecretString::from(key.to_owned()));
    identity.set_max_work_factor(WORK_FACTOR_MAX);
    let decryptor = Decryptor::new(input).context("the file's age header is damaged")?;
    match decryptor.decrypt(iter::once(&identity as &dyn age::Identity)) {
        Ok(reader) => Ok(Box::new(reader)),
        Err(DecryptError::DecryptionFailed | DecryptError::NoMatchingKeys) => Err(anyhow!(
            "the file was encrypted with another key, or its header is damaged"
        )),
        Err(error) => Err(anyhow!("cannot decrypt the file: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "a secret of at least thirty-two bytes";
    /// The size in bytes of each plaintext chunk in an encrypted file, as defined by the age specification.
    const CHUNK_BYTES: usize = 64 << 10;
    const TAG_BYTES: usize = 16;

    fn encrypted(content: &[u8]) -> Vec<u8> {
        let mut writer = encrypt(Vec::new(), KEY).unwrap();
        writer.write_all(content).unwrap();
        writer.finish().unwrap()
    }

    fn decrypted(file: &[u8], key: Option<&str>) -> Result<Vec<u8>> {
        let mut content = Vec::new();
        decrypt(io::Cursor::new(file.to_owned()), key)?.read_to_end(&mut content)?;
        Ok(content)
    }

    #[test]
    fn content_survives_encryption() {
        for length in [0, 1, CHUNK_BYTES, CHUNK_BYTES + 1] {
            let content: Vec<u8> = (0..length).map(|index| (index % 251) as u8).collect();
            let file = encrypted(&content);
            assert!(file.starts_with(b"age-encryption.org/v1\n-> scrypt "));
            assert_eq!(decrypted(&file, Some(KEY)).unwrap(), content, "{length}");
        }
    }

    #[test]
    fn unencrypted_file_is_read_unchanged() {
        for key in [None, Some(KEY)] {
            assert_eq!(decrypted(b"kaiwa-bk and more", key).unwrap(), b"kaiwa-bk and more");
        }
    }

    #[test]
    fn decryption_errors_name_the_cause() {
        let file = encrypted(b"content");
        for (file, key, expected) in [
            (&file[..], None, "set KAIWA_BACKUP_KEY"),
            (&file[..], Some("another secret of thirty-two bytes!!"), "another key"),
            (&file[..30], Some(KEY), "header is damaged"),
        ] {
            let error = decrypted(file, key).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_modified_or_truncated_file_is_rejected() {
        let file = encrypted(&vec![7; CHUNK_BYTES + 5]);
        let last_chunk = file.len() - 5 - TAG_BYTES;
        let mut modified = file.clone();
        modified[last_chunk - 100] ^= 1;
        for damaged in [&modified[..], &file[..last_chunk], &file[..file.len() - 1]] {
            assert!(decrypted(damaged, Some(KEY)).is_err(), "{} bytes", damaged.len());
        }
    }
}
