"""The client. The package build derives `_sync` from `_async` with unasync."""
