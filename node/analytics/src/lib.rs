//! Export of facts as Parquet files.
