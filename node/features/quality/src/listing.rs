//! Pages of reviews and calibrations, of which a caller may see only some.

use engine::service::records::KeyRange;
use routing::ids::ConversationId;
use runtime::problem::Problem;

/// The largest page, and the number of records that are read at a time.
pub(crate) const PAGE_MAX: usize = 100;
/// The number of reads after which a request returns a short page.
const READS_MAX: usize = 10;

/// Returns the keys that consist of `prefix` and a conversation that started before `cursor`, newest first.
pub(crate) fn newest_first(prefix: &str, cursor: Option<ConversationId>) -> KeyRange {
    let range = KeyRange::prefix(format!("{prefix}{}", ConversationId::PREFIX)).reversed();
    match cursor {
        Some(id) => range.after(format!("{prefix}{id}")),
        None => range,
    }
}

/// Returns up to `limit` items and the cursor of the next page.
///
/// `read` returns up to [`PAGE_MAX`] conversations after a cursor, each with its item unless that is filtered out.
pub(crate) async fn collect_page<T, F>(
    mut cursor: Option<ConversationId>,
    limit: usize,
    read: impl Fn(Option<ConversationId>) -> F,
) -> Result<(Vec<T>, Option<ConversationId>), Problem>
where
    F: Future<Output = Result<Vec<(ConversationId, Option<T>)>, Problem>>,
{
    let (mut items, mut last_shown) = (Vec::new(), cursor);
    for _ in 0..READS_MAX {
        let found = read(cursor).await?;
        let is_last = found.len() < PAGE_MAX;
        for (id, item) in found {
            if item.is_some() && items.len() == limit {
                // `cursor` could name a hidden item, such as the caller's own queued review.
                return Ok((items, last_shown));
            }
            if let Some(item) = item {
                items.push(item);
                last_shown = Some(id);
            }
            cursor = Some(id);
        }
        if is_last {
            return Ok((items, None));
        }
    }
    Ok((items, cursor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_long_run_of_hidden_items_gives_a_short_page_with_a_cursor() {
        let read = |cursor: Option<ConversationId>| async move {
            let ids = (0..cursor.map_or(1_500, |id| id.0)).rev().take(PAGE_MAX);
            Ok(ids
                .map(|id| (ConversationId(id), [1_499, 2, 1].contains(&id).then_some(id)))
                .collect())
        };
        let (first, cursor) = collect_page(None, 2, read).await.unwrap();
        assert_eq!((first, cursor), (vec![1_499], Some(ConversationId(500))));
        assert_eq!(collect_page(cursor, 2, read).await.unwrap(), (vec![2, 1], None));
    }
}
