"""The API behind the gallery and the setup wizard."""

from messaging.providers import WEBHOOK_PROVIDERS, Kannel, Telegram, WhatsApp
from messaging.shop import eventually, for_each, sent

# The option or secret that each service authenticates.
CREDENTIALS = {
    "telegram": "bot_token",
    "slack": "bot_token",
    "viber": "auth_token",
    "twilio": "auth_token",
    "wechat": "app_secret",
    "kannel": "password",
    "kakaotalk": "rest_api_key",
}


def gallery(shop):
    return {service["id"]: service for service in shop.admin("GET", "/messaging-services")["services"]}


def settings(shop, provider, **changes):
    """Returns what an administrator enters in the wizard: the required fields that kaiwa cannot generate."""
    fields = gallery(shop)[provider.service]["fields"]
    known = provider.values() | ({"username": "kaiwa", "country": "JP"} if isinstance(provider, Kannel) else {})
    asked = [
        field["key"]
        for field in fields
        if field["required"] and field["kind"] != "generated" and not field["default"] and field["key"] != "api_url"
    ]
    assert len(asked) <= 4, asked
    return {
        "service": provider.service,
        "values": {key: known[key] for key in asked} | {"api_url": provider.url} | changes,
    }


def path(provider):
    return f"/messaging-accounts/{provider.name}"


def test_wizard(shop):
    """On every service, the wizard checks and saves a few fields, registers the webhook if it can, and runs a test."""

    def check(provider):
        entered = settings(shop, provider)
        result = shop.admin("POST", f"{path(provider)}/check", {"settings": entered})
        assert result["profile"] and not result["error"], result
        account = shop.admin("PUT", path(provider), entered).require().json
        assert account["webhook_url"] == provider.webhook_url
        if services[provider.service]["capabilities"]["registers_webhook"]:
            provider.webhook_url = None
            assert shop.admin("POST", f"{path(provider)}/webhook", {})["webhook_registered_ms"]
            assert provider.webhook_url == account["webhook_url"]
        elif account["generated"]:
            # The administrator pastes the generated secret into the service's console.
            (provider.secret,) = account["generated"].values()

        test = f"/v1/admin/tenants/{shop.tenant}{path(provider)}/test"
        cursor = shop.call("GET", test)["cursor"]
        conversation = shop.start(provider, "Test")
        message = eventually(
            "the wizard sees the message", lambda: shop.call("GET", f"{test}?cursor={cursor}")["message"]
        )
        assert conversation.path.endswith(message["conversation"])
        conversation.say("It works.")
        assert sent(provider)[0].content == "It works."

    shop.open()
    services = gallery(shop)
    assert set(services) == {"xmpp", *(kind.service for kind in WEBHOOK_PROVIDERS)}
    for_each([shop.watch(kind(shop.sandbox)) for kind in WEBHOOK_PROVIDERS], check)


def test_wrong_credentials(shop):
    """On every service, the check reports wrong credentials without repeating them, and the account is not saved."""

    def check(provider):
        entered = settings(
            shop, provider, **{CREDENTIALS.get(provider.service, "access_token"): "1:a-mistyped-credential"}
        )
        result = shop.admin("POST", f"{path(provider)}/check", {"settings": entered})
        assert result["error"]["code"] == "rejected" and "mistyped" not in result.text, result
        assert shop.admin("PUT", path(provider), entered).json.get("code") == "check_failed"

    shop.open()
    for_each([shop.watch(kind(shop.sandbox)) for kind in WEBHOOK_PROVIDERS], check)
    assert shop.admin("GET", "/messaging-accounts")["accounts"] == []


def test_invalid_fields(shop):
    """A missing or unknown field is named in the error."""
    shop.open()
    whatsapp = WhatsApp(shop.sandbox)
    missing = settings(shop, whatsapp)
    del missing["values"]["phone_number_id"]
    for key, entered in {"phone_number_id": missing, "color": settings(shop, whatsapp, color="blue")}.items():
        response = shop.admin("PUT", path(whatsapp), entered)
        assert response.status == 422 and f"/values/{key}" in response.text, response


def test_secrets_stay_secret(shop):
    """A saved secret is never returned, survives an edit that omits it, and is not sent to a host entered later."""
    shop.open()
    telegram, elsewhere = shop.watch(Telegram(shop.sandbox)), Telegram(shop.sandbox)
    (generated,) = shop.admin("PUT", path(telegram), settings(shop, telegram))["generated"].values()
    shop.admin("PUT", path(telegram), {"service": "telegram", "values": {"api_url": telegram.url}}).require()
    account = shop.admin("GET", path(telegram)).require()
    assert generated not in account.text and telegram.values()["bot_token"] not in account.text
    moved = {"service": "telegram", "values": {"api_url": elsewhere.url}}
    for response in (
        shop.admin("PUT", path(telegram), moved),
        shop.admin("POST", f"{path(telegram)}/check", {"settings": moved}),
    ):
        assert "secret_required" in response.text and not elsewhere.requests, response


def test_same_number_twice(shop):
    """A business number belongs to one account. After that account is deleted, its webhook URL is gone."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    assert shop.admin("PUT", "/messaging-accounts/second", settings(shop, whatsapp)).status == 409
    shop.admin("DELETE", path(whatsapp)).require()
    assert whatsapp.post(whatsapp.webhook(whatsapp.text("Hello"))).status == 404
