//! Creates canned responses, articles and the definitions of custom fields. An existing resource is never replaced.

use std::collections::BTreeSet;

use import::convert::name;
use import::record::{self, Kind};
use policy::resources::{Article, ArticleCategory, CannedResponse, Resource};
use protocol::attribute::Attribute;
use routing::limits::{NAME_MAX_BYTES, RESOURCE_BODY_MAX_BYTES};
use serde_json::{Map, Value, json};

use super::client::Client;
use super::report::{Entry, Outcome};
use crate::cli::CliError;

pub(super) struct Resources<'a> {
    client: &'a Client,
    /// The kinds and names that this run has dealt with.
    seen: BTreeSet<(&'static str, String)>,
}

/// Returns text as a part of a URL, such as `orders-and-shipping`.
fn slug(text: &str) -> String {
    let words: Vec<&str> = text
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    name(&words.join("-").to_lowercase(), NAME_MAX_BYTES)
}

/// Validates a resource with the server's code, and returns it as the server would.
fn validate<T: Resource>(body: &Value) -> Result<Value, String> {
    let text = body.to_string();
    if text.len() > RESOURCE_BODY_MAX_BYTES {
        return Err(format!("it is larger than {} KiB", RESOURCE_BODY_MAX_BYTES >> 10));
    }
    let resource: T = engine::http::input::parse(text.as_bytes()).map_err(|problem| problem.detail)?;
    resource
        .validation_error()
        .map_or_else(|| Ok(json!(resource)), |(_, error)| Err(error))
}

impl<'a> Resources<'a> {
    pub(super) fn new(client: &'a Client) -> Self {
        Self {
            client,
            seen: BTreeSet::new(),
        }
    }

    pub(super) async fn canned_response(
        &mut self,
        response: record::CannedResponse,
        mut entry: Entry,
    ) -> Result<Entry, CliError> {
        let mut title = name(&response.title, NAME_MAX_BYTES);
        if title.is_empty() || !self.seen.insert((CannedResponse::KIND, title.clone())) {
            let suffix = format!(" ({})", name(&response.id, NAME_MAX_BYTES / 2));
            title = name(&(name(&title, NAME_MAX_BYTES - suffix.len()) + &suffix), NAME_MAX_BYTES);
        }
        if title != response.title {
            entry
                .warnings
                .push(format!("`{}` was renamed to `{title}`", response.title));
        }
        self.create::<CannedResponse>(&title, &json!({"text": response.text}), entry)
            .await
    }

    /// Creates an article under a name that depends only on its ID, because titles change.
    pub(super) async fn article(
        &mut self,
        source: &str,
        article: record::Article,
        entry: Entry,
    ) -> Result<Entry, CliError> {
        let mut body = Article {
            keywords: article.keywords,
            internal: article.internal,
            category: article.category.as_deref().map(slug).filter(|slug| !slug.is_empty()),
            ..Article::default()
        };
        for (language, translation) in article.translations {
            body.title.insert(language.clone(), translation.title);
            body.text.insert(language, translation.text);
        }
        if let Some(category) = &body.category {
            let titles: Map<_, _> = body
                .title
                .keys()
                .map(|language| (language.clone(), json!(article.category)))
                .collect();
            // If this fails, so does the article.
            self.create::<ArticleCategory>(category, &json!({"title": titles}), entry.clone())
                .await?;
        }
        self.create::<Article>(&slug(&format!("{source} {}", article.id)), &json!(body), entry)
            .await
    }

    /// Defines a custom field with the type of its first value, so that staff can edit it. Returns a failure to report.
    pub(super) async fn define_field<T: Resource>(
        &mut self,
        field: &str,
        value: &Attribute,
    ) -> Result<Option<Entry>, CliError> {
        if !self.seen.insert((T::KIND, field.to_owned())) {
            return Ok(None);
        }
        let r#type = match value {
            Attribute::Text(_) => "text",
            Attribute::Number(_) | Attribute::Decimal(_) => "number",
            Attribute::Bool(_) => "bool",
        };
        let entry = Entry::new(Kind::Other, Some(field.to_owned()), T::KIND.to_owned());
        let entry = self.create::<T>(field, &json!({"type": r#type}), entry).await?;
        Ok(Some(entry).filter(|entry| entry.status == Outcome::Failed))
    }

    async fn create<T: Resource>(&self, name: &str, body: &Value, mut entry: Entry) -> Result<Entry, CliError> {
        let body = match validate::<T>(body) {
            Ok(body) => body,
            Err(reason) => return Ok(entry.with(Outcome::Failed, reason)),
        };
        let segment = form_urlencoded::byte_serialize(name.as_bytes())
            .collect::<String>()
            .replace('+', "%20");
        let result = match self.client.get(&format!("resources/{}/{segment}", T::KIND)).await {
            Ok(existing) if existing["resource"] == body => {
                entry.status = Outcome::Exists;
                Ok(())
            }
            Ok(_) => {
                return Ok(entry.with(
                    Outcome::Changed,
                    format!("`{name}` exists with other content, which was kept"),
                ));
            }
            Err(CliError::Refused(refusal)) if refusal.status == 404 => self.put(T::KIND, name, &body).await,
            Err(error) => Err(error),
        };
        match result {
            // An earlier attempt of the same request created it.
            Err(CliError::Refused(refusal)) if refusal.code == "stale_version" => Ok(entry),
            Err(CliError::Refused(refusal)) if matches!(refusal.status, 400 | 404..=422) => {
                Ok(entry.with(Outcome::Failed, refusal.to_string()))
            }
            result => result.map(|()| entry),
        }
    }

    async fn put(&self, kind: &str, name: &str, body: &Value) -> Result<(), CliError> {
        if !self.client.dry_run {
            let change = json!({"kind": kind, "name": name, "expected_version": 0, "resource": body});
            let request = json!({"changes": [change], "note": "Imported"}).to_string();
            self.client
                .post("resources", "application/json", request.as_bytes())
                .await?;
        }
        Ok(())
    }
}
