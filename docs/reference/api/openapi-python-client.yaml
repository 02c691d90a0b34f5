# Configuration for openapi-python-client, which skips a body unless it knows how to handle its media type.
content_type_overrides:
  application/jsonl: text/plain
  application/offset+octet-stream: application/octet-stream
  application/vnd.apache.parquet: application/octet-stream
  application/x-ndjson: application/octet-stream
  audio/wav: application/octet-stream
  image/*: application/octet-stream
