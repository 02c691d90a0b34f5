/** What the OpenAPI document does not say about fields, which are named `Type.field`. */
import type { Kind } from "../resources";

/** The fields whose strings are names of other resources. */
export const REFERENCES: Record<string, Kind> = {
  "AiToolHttp.secrets": "secret",
  "ApnsSettings.key": "secret",
  "Assistant.llm_provider": "llm_provider",
  "Assistant.tags": "tag",
  "Campaign.account": "channel",
  "Campaign.consent_field": "customer_field",
  "ChannelDriver.secrets": "secret",
  "Dkim.secret": "secret",
  "EmailService.password": "secret",
  "EventStream.client_key": "secret",
  "EventStream.secret": "secret",
  "FcmSettings.service_account": "secret",
  "HttpService.secrets": "secret",
  "Integration.secrets": "secret",
  "LlmProvider.key": "secret",
  "MailboxOAuth.client_secret": "secret",
  "PushService.key": "secret",
  "SurveyDelay.campaign": "campaign",
  "Webhook.secrets": "secret",
  "WebRtc.secret": "secret",
  "Widget.push_channel": "channel",
};

/** The optional fields that are common enough not to be folded away. */
export const PROMINENT = new Set(["EmailService.password", "HttpService.secrets"]);

/** By type, the fields of which at most one may be set. */
export const ALTERNATIVES: Record<string, string[]> = {
  ChannelAccount: ["http", "email", "push", "driver"],
};

export const isLocalized = (description = "") => /by\s+language/.test(description);
export const isCode = (description = "") => /expression|PEM/i.test(description);
