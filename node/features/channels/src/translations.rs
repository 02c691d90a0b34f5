//! Lists the texts that a workspace sends or shows automatically, so that they can be translated.
//!
//! The feature that uses a text translates it, with [`AppState::translations`]. A new automatic text needs both.

use std::collections::BTreeMap;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Administrator;
use engine::http::input::PathParams;
use engine::service::{display_names, workspace};
use engine::{AppState, Reply, query, routes};
use policy::resources::{
    AiAgent, AiTool, AutomationAction, AutomationRule, Bot, Campaign, ChannelAccount, Flow, Resource, Survey,
    Translations, Widget,
};
use routing::ids::TenantId;
use routing::settings::QueueSettings;
use routing::translation::default_closing_notice;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::outbound::continuity_account;

pub(crate) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_translatable_texts))
}

/// The texts that a `translation` resource can translate.
#[derive(Debug, Serialize, ToSchema)]
struct TranslatableTexts {
    /// The settings that have such texts, grouped by kind.
    settings: Vec<TranslatableSetting>,
}

/// A queue or a resource, with the texts that it sends or shows to customers.
#[derive(Debug, Serialize, ToSchema)]
struct TranslatableSetting {
    /// `queue`, or the kind of the resource.
    kind: String,
    /// The queue's ID, or the resource's name.
    name: String,
    /// What people call it: a queue's name, a rule's title, a mailbox's address or a display name. `null` if it has none.
    title: Option<String>,
    /// The distinct texts. There is at least one.
    texts: Vec<TranslatableText>,
}

/// A message, label or choice.
#[derive(Debug, Serialize, ToSchema)]
struct TranslatableText {
    /// The text, which is its key in a `translation` resource.
    original: String,
    /// The versions that the setting itself has, by language code. They come before a `translation` resource.
    own: BTreeMap<String, String>,
}

/// Collects the texts of one setting.
struct Collector<'a> {
    translations: &'a Translations,
    texts: Vec<TranslatableText>,
}

impl Collector<'_> {
    fn add(&mut self, original: &str, own: BTreeMap<String, String>) {
        match self.texts.iter_mut().find(|known| known.original == original) {
            // A language is missing if either use lacks it.
            Some(known) => known.own.retain(|code, _| own.contains_key(code)),
            None if original.trim().is_empty() => {}
            None => self.texts.push(TranslatableText {
                original: original.to_owned(),
                own,
            }),
        }
    }

    fn plain(&mut self, original: &str) {
        self.add(original, BTreeMap::new());
    }

    fn by_language(&mut self, texts: &BTreeMap<String, String>) {
        if let Some(original) = self.translations.original(texts) {
            self.add(original, texts.clone());
        }
    }

    /// Adds a label that defaults to `value`.
    fn label(&mut self, label: &BTreeMap<String, String>, value: &str) {
        match label.is_empty() {
            true => self.plain(value),
            false => self.by_language(label),
        }
    }

    fn queue(&mut self, queue: &QueueSettings) {
        for text in queue.automatic_messages() {
            self.plain(text);
        }
        let (english, japanese) = default_closing_notice(queue.at_closing.then, &queue.when_closed);
        if queue.calendar.is_some() && queue.at_closing.text.is_empty() && english != japanese {
            let own = [("en", english), ("ja", japanese)].map(|(code, text)| (code.to_owned(), text.to_owned()));
            self.add(english, own.into());
        }
    }

    fn widget(&mut self, widget: &Widget) {
        for texts in [
            &widget.title,
            &widget.greeting,
            &widget.away_message,
            &widget.notice,
            &widget.launcher_text,
        ] {
            self.by_language(texts);
        }
        for field in &widget.fields {
            self.label(&field.label, &field.name);
            for choice in &field.choices {
                self.plain(choice);
            }
        }
        for message in &widget.proactive_messages {
            self.by_language(&message.text);
        }
    }

    fn flow(&mut self, flow: &Flow) {
        // A caller hears recordings and voices, which an IVR has per language.
        for step in flow.steps.iter().filter(|_| !flow.voice) {
            self.by_language(&step.say);
            if let Some(ask) = &step.ask {
                self.by_language(&ask.retry);
            }
            for option in step.choose.iter().flat_map(|choose| &choose.options) {
                self.label(&option.label, &option.value);
            }
        }
    }

    fn rule(&mut self, rule: &AutomationRule) {
        for action in &rule.actions {
            match action {
                AutomationAction::Reply { text } => self.plain(text),
                AutomationAction::StartConversation {
                    subject,
                    text,
                    template: None,
                    ..
                } => {
                    self.plain(subject.as_deref().unwrap_or_default());
                    self.plain(text);
                }
                _ => {}
            }
        }
    }

    fn survey(&mut self, survey: &Survey, campaigns: &BTreeMap<String, Campaign>) {
        let invitation = survey.delayed.as_ref().and_then(|later| campaigns.get(&later.campaign));
        if let Some(campaign) = invitation {
            self.plain(campaign.subject.as_deref().unwrap_or_default());
            self.plain(&campaign.text);
        }
        for question in &survey.questions {
            self.by_language(&question.label);
            for choice in &question.choices {
                self.plain(choice);
            }
        }
    }

    /// Returns what was collected since the last call, as the texts of one setting.
    fn take(&mut self, kind: &str, name: &str, title: Option<&String>) -> Option<TranslatableSetting> {
        (!self.texts.is_empty()).then(|| TranslatableSetting {
            kind: kind.to_owned(),
            name: name.to_owned(),
            title: title.filter(|title| !title.is_empty()).cloned(),
            texts: std::mem::take(&mut self.texts),
        })
    }
}

async fn all<T: Resource>(state: &AppState, tenant: TenantId) -> Result<BTreeMap<String, T>, Problem> {
    let resources = list_resources(&*state.backend, tenant, T::KIND).await?.into_iter();
    let parsed = resources.filter_map(|one| {
        let body = serde_json::from_str::<T>(one.body.as_deref()?).ok()?;
        Some((one.resource.name, body))
    });
    Ok(parsed.collect())
}

/// Lists the texts that can be translated.
///
/// These are the texts that widgets, queues, rules, bots and surveys send or show to customers, and the signature of
/// the emails that follow up on chats. Store their translations in `translation` resources.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/translatable-texts", tag = "settings",
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = TranslatableTexts)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn list_translatable_texts(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<TranslatableTexts> {
    let scope = admin.within(tenant).queues.clone();
    let translations = state.translations(tenant).await?;
    let mut collector = Collector {
        translations: &translations,
        texts: Vec::new(),
    };
    let mut settings = Vec::new();
    let names = display_names::all(&state, tenant).await?;
    let shown = |kind: &str, name: &str| names.get(kind)?.get(name);
    for (name, widget) in all::<Widget>(&state, tenant).await? {
        collector.widget(&widget);
        settings.extend(collector.take(Widget::KIND, &name, shown(Widget::KIND, &name)));
    }
    for queue in state.query(tenant, query::Queues).await? {
        if scope.contains(queue.queue) {
            collector.queue(&queue.settings);
            settings.extend(collector.take("queue", &queue.queue.to_string(), Some(&queue.settings.name)));
        }
    }
    for (name, rule) in all::<AutomationRule>(&state, tenant).await? {
        collector.rule(&rule);
        settings.extend(collector.take(AutomationRule::KIND, &name, Some(&rule.title)));
    }
    let bots = all::<Bot>(&state, tenant).await?;
    for (name, flow) in all::<Flow>(&state, tenant).await? {
        collector.flow(&flow);
        // A flow is shown as the bot that follows it.
        let follower = bots.iter().find(|(_, bot)| bot.flow.as_ref() == Some(&name));
        let bot = follower.map_or(&name, |(bot, _)| bot);
        settings.extend(collector.take(Flow::KIND, &name, shown(Bot::KIND, bot).or(Some(bot))));
    }
    for (name, agent) in all::<AiAgent>(&state, tenant).await? {
        collector.by_language(&agent.greeting);
        collector.by_language(&agent.handoff_message);
        settings.extend(collector.take(AiAgent::KIND, &name, shown(Bot::KIND, &name)));
    }
    for (name, tool) in all::<AiTool>(&state, tenant).await? {
        collector.by_language(&tool.confirmation);
        settings.extend(collector.take(AiTool::KIND, &name, shown(AiTool::KIND, &name)));
    }
    let campaigns = all::<Campaign>(&state, tenant).await?;
    for (name, survey) in all::<Survey>(&state, tenant).await? {
        collector.survey(&survey, &campaigns);
        settings.extend(collector.take(Survey::KIND, &name, shown(Survey::KIND, &name)));
    }
    let accounts = crate::accounts(&state, tenant).await?;
    let follows_up = continuity_account(&accounts, workspace::is_new(&state, tenant).await?);
    for (name, account) in &accounts {
        if let Some(email) = account.email.as_ref().filter(|_| follows_up == Some(name.as_str())) {
            collector.plain(&email.signature);
            settings.extend(collector.take(ChannelAccount::KIND, name, Some(&email.address)));
        }
    }
    Ok(axum::Json(TranslatableTexts { settings }))
}
