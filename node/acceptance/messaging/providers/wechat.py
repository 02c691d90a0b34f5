"""A WeChat official account in safe mode. wechatpy encrypts and parses webhooks, and must build the same requests."""

import hashlib
import json
import re
import time
from unittest.mock import Mock
from urllib.parse import parse_qsl, urlencode

from harness import Reply

from .base import LATITUDE, LONGITUDE, NUMBERS, SECRET, TOKEN, Message, Provider, Webhook, assert_equal, nonce

APP_ID, ACCOUNT, AES_KEY = "wx0123456789abcdef", "gh_0123456789ab", "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFG"
APP_SECRET = "the-app-secret"


def crypto(token):
    from wechatpy.crypto import WeChatCrypto

    return WeChatCrypto(token, AES_KEY, APP_ID)


class WeChat(Provider):
    service = "wechat"
    customer = "oMio0123456789abcdefghijklmn"
    text_max, length = 2048, staticmethod(lambda text: len(text.encode()))
    shows = {"file"}
    choices_max = 10

    def values(self):
        return {"app_id": APP_ID, "app_secret": APP_SECRET, "token": SECRET, "encoding_aes_key": AES_KEY}

    def event(self, kind, **fields):
        fields = {
            "ToUserName": ACCOUNT,
            "FromUserName": self.customer,
            "CreateTime": int(time.time()),
            "MsgType": kind,
            **fields,
        }
        elements = (
            f"<{name}>{f'<![CDATA[{value}]]>' if isinstance(value, str) else value}</{name}>"
            for name, value in fields.items()
        )
        return f"<xml>{''.join(elements)}</xml>".encode()

    def text(self, text, **more):
        return self.event("text", Content=text, MsgId=next(NUMBERS), **more)

    def image(self, content):
        media_id = self.store(content)
        return self.event("image", PicUrl=self.media_url(media_id), MediaId=media_id, MsgId=next(NUMBERS))

    def choice(self, label):
        return self.text(label, bizmsgmenuid=2)

    def location(self):
        return self.event(
            "location", Location_X=LATITUDE, Location_Y=LONGITUDE, Scale=16, Label="Tokyo Station", MsgId=next(NUMBERS)
        )

    def sign(self, payload, secret):
        query = {"timestamp": str(int(time.time())), "nonce": nonce(), "openid": self.customer, "encrypt_type": "aes"}
        envelope = dict(
            re.findall(
                r"<(\w+)><!\[CDATA\[(.*?)]]>",
                crypto(secret).encrypt_message(payload.decode(), query["nonce"], query["timestamp"]),
            )
        )
        query["signature"] = hashlib.sha1(
            "".join(sorted([secret, query["timestamp"], query["nonce"]])).encode()
        ).hexdigest()
        query["msg_signature"] = envelope["MsgSignature"]
        body = (
            f"<xml><ToUserName><![CDATA[{ACCOUNT}]]></ToUserName>"
            f"<Encrypt><![CDATA[{envelope['Encrypt']}]]></Encrypt></xml>"
        )
        return Webhook(body.encode(), {"Content-Type": "text/xml"}, urlencode(query))

    def authenticate(self, request):
        if request.path == "/cgi-bin/stable_token":
            return (
                None
                if (request["appid"], request["secret"]) == (APP_ID, APP_SECRET)
                else Reply(200, {"errcode": 40125, "errmsg": "invalid appsecret"})
            )
        is_allowed = request.path.startswith("/media/") or request["access_token"] == TOKEN
        return None if is_allowed else Reply(200, {"errcode": 40001, "errmsg": "invalid credential"})

    def read(self, request):
        if request.path != "/cgi-bin/message/custom/send":
            return None
        assert b"\\u" not in request.body, "WeChat shows JSON escapes literally"
        to, content = request["touser"], request[request["msgtype"]]
        match request["msgtype"]:
            case "text":
                return Message(to, "text", content["content"])
            case "msgmenu":
                return Message(to, "text", content["head_content"], [entry["content"] for entry in content["list"]])
        return Message(to, "file", self.media[content["media_id"]])

    def confirm(self, message):
        return Reply(200, {"errcode": 0, "errmsg": "ok"})

    def throttle(self):
        return Reply(200, {"errcode": -1, "errmsg": "system error"})

    def answer(self, request):
        match request.path.removeprefix("/cgi-bin/"):
            case "stable_token":
                return Reply(200, {"access_token": TOKEN, "expires_in": 7200})
            case "media/upload":
                return Reply(
                    200,
                    {"type": request["type"], "media_id": self.store(request["media"]), "created_at": int(time.time())},
                )
            case "media/get":
                return self.download(request["media_id"])
        return None

    def verify_webhook(self, webhook):
        from wechatpy import parse_message
        from wechatpy.utils import check_signature

        query = dict(parse_qsl(webhook.query))
        check_signature(SECRET, query["signature"], query["timestamp"], query["nonce"])
        document = crypto(SECRET).decrypt_message(
            webhook.body, query["msg_signature"], query["timestamp"], query["nonce"]
        )
        assert_equal(parse_message(document).source, self.customer)

    def verify_message(self, message):
        from wechatpy import WeChatClient

        client, request = WeChatClient(APP_ID, APP_SECRET, TOKEN), message.request
        client._http, client._handle_result = Mock(), Mock()
        match request["msgtype"]:
            case "text":
                client.message.send_text(message.to, message.content)
            case "msgmenu":
                client.message.send_msg_menu(message.to, request["msgmenu"])
            case _:
                client.message.send_image(message.to, request["image"]["media_id"])
        built = client._http.request.call_args.kwargs
        assert_equal(
            (f"https://api.weixin.qq.com{request.path}", request.json), (built["url"], json.loads(built["data"]))
        )
