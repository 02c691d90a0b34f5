//! Encodes rows as Parquet, one row group at a time.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use parquet::basic::Compression;
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DataType, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::parser::parse_message_type;
use runtime::problem::Problem;

use crate::table::SCHEMA_VERSION;

/// The number of rows at which a row group is written. It bounds the memory of an export.
const ROW_GROUP_ROWS: usize = 32_768;

/// The rows of a file, in pages.
pub(crate) type Pages<R> = BoxStream<'static, Result<Vec<R>, Problem>>;
/// The content of a file, in parts. It is complete only if no item is an error.
pub(crate) type Content = BoxStream<'static, Result<Bytes, Problem>>;

/// A column's type, with the function that reads its value from a row.
pub(crate) enum Value<R> {
    Text(fn(&R) -> Option<String>),
    Integer(fn(&R) -> Option<u64>),
    /// A time in Unix milliseconds.
    Timestamp(fn(&R) -> Option<u64>),
    Boolean(fn(&R) -> Option<bool>),
    TextList(fn(&R) -> Vec<String>),
}

/// A column's name, value and description.
pub(crate) type Column<R> = (&'static str, Value<R>, &'static str);

impl<R> Value<R> {
    fn declaration(&self, name: &str) -> String {
        match self {
            Self::Text(_) => format!("optional binary {name} (STRING);"),
            Self::Integer(_) => format!("optional int64 {name};"),
            Self::Timestamp(_) => format!("optional int64 {name} (TIMESTAMP(MILLIS,true));"),
            Self::Boolean(_) => format!("optional boolean {name};"),
            Self::TextList(_) => {
                format!(
                    "required group {name} (LIST) {{ repeated group list {{ required binary element (STRING); }} }}"
                )
            }
        }
    }

    fn write(&self, rows: &[R], column: &mut SerializedColumnWriter<'_>) -> Result<usize, ParquetError> {
        let binary = |text: String| ByteArray::from(text.into_bytes());
        match self {
            Self::Text(get) => write_optional::<ByteArrayType>(column, rows.iter().map(|row| get(row).map(binary))),
            Self::Integer(get) | Self::Timestamp(get) => {
                let signed = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
                write_optional::<Int64Type>(column, rows.iter().map(|row| get(row).map(signed)))
            }
            Self::Boolean(get) => write_optional::<BoolType>(column, rows.iter().map(get)),
            Self::TextList(get) => {
                let (mut values, mut definitions, mut repetitions) = (Vec::new(), Vec::new(), Vec::new());
                for list in rows.iter().map(get) {
                    // An empty list still takes one pair of levels.
                    for position in 0..list.len().max(1) {
                        definitions.push(i16::from(!list.is_empty()));
                        repetitions.push(i16::from(position > 0));
                    }
                    values.extend(list.into_iter().map(binary));
                }
                let column = column.typed::<ByteArrayType>();
                column.write_batch(
                    values.as_slice(),
                    Some(definitions.as_slice()),
                    Some(repetitions.as_slice()),
                )
            }
        }
    }
}

fn write_optional<T: DataType>(
    column: &mut SerializedColumnWriter<'_>,
    all: impl Iterator<Item = Option<T::T>>,
) -> Result<usize, ParquetError> {
    let (mut values, mut definitions) = (Vec::<T::T>::new(), Vec::new());
    for value in all {
        definitions.push(i16::from(value.is_some()));
        values.extend(value);
    }
    column
        .typed::<T>()
        .write_batch(values.as_slice(), Some(definitions.as_slice()), None)
}

struct Encoder<R> {
    columns: Vec<Column<R>>,
    file: SerializedFileWriter<Vec<u8>>,
}

impl<R> Encoder<R> {
    fn new(columns: Vec<Column<R>>) -> Result<Self, ParquetError> {
        let fields: Vec<String> = columns.iter().map(|(name, value, _)| value.declaration(name)).collect();
        let schema = parse_message_type(&format!("message kaiwa {{ {} }}", fields.join(" ")))?;
        let version = KeyValue::new("kaiwa.schema_version".to_owned(), SCHEMA_VERSION.to_string());
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_key_value_metadata(Some(vec![version]))
            .build();
        let file = SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties))?;
        Ok(Self { columns, file })
    }

    /// Writes a row group and returns the new bytes. Returns the encoder too, unless it has finished the file.
    fn write(mut self, rows: &[R], is_last: bool) -> Result<(Vec<u8>, Option<Self>), ParquetError> {
        if !rows.is_empty() {
            let mut group = self.file.next_row_group()?;
            for (name, value, _) in &self.columns {
                let missing = || ParquetError::General(format!("the schema lacks `{name}`"));
                let mut column = group.next_column()?.ok_or_else(missing)?;
                value.write(rows, &mut column)?;
                column.close()?;
            }
            group.close()?;
        }
        if is_last {
            return Ok((self.file.into_inner()?, None));
        }
        // The writer counts its offsets itself, so it does not miss the bytes.
        self.file.flush()?;
        let bytes = std::mem::take(self.file.inner_mut());
        Ok((bytes, Some(self)))
    }
}

fn failed(error: impl std::fmt::Display) -> Problem {
    tracing::error!(%error, "failed to encode a Parquet file");
    Problem::internal()
}

/// Returns the Parquet file with these columns and rows. It reads pages only as its parts are consumed.
pub(crate) fn encode<R: Send + 'static>(columns: Vec<Column<R>>, pages: Pages<R>) -> Result<Content, Problem> {
    let encoder = Encoder::new(columns).map_err(failed)?;
    Ok(stream::try_unfold(Some((encoder, pages)), next_part).boxed())
}

/// What remains to be written of a file.
type Rest<R> = Option<(Encoder<R>, Pages<R>)>;

async fn next_part<R: Send + 'static>(rest: Rest<R>) -> Result<Option<(Bytes, Rest<R>)>, Problem> {
    let Some((encoder, mut pages)) = rest else {
        return Ok(None);
    };
    let (mut rows, mut is_last) = (Vec::<R>::new(), false);
    while rows.len() < ROW_GROUP_ROWS && !is_last {
        match pages.try_next().await? {
            Some(page) => rows.extend(page),
            None => is_last = true,
        }
    }
    let written = runtime::task::spawn_blocking(move || encoder.write(&rows, is_last)).await;
    let (bytes, encoder) = written.map_err(failed)?.map_err(failed)?;
    Ok(Some((bytes.into(), encoder.map(|encoder| (encoder, pages)))))
}
