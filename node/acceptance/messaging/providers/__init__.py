"""Simulated messaging services, one for each driver. `base.py` describes their interface."""

from .kakaotalk import KakaoTalk
from .kannel import Kannel
from .line import Line
from .messenger import Instagram, Messenger
from .slack import Slack
from .telegram import Telegram
from .twilio import Twilio
from .viber import Viber
from .wechat import WeChat
from .whatsapp import WhatsApp
from .x import X

# XMPP is the only driver without webhooks. `xmpp.py` runs a real server.
WEBHOOK_PROVIDERS = [WhatsApp, Messenger, Instagram, Line, Telegram, Slack, Viber, WeChat, KakaoTalk, X, Twilio, Kannel]
