//! The built-in messages of bots, in the languages of the widget.

/// A built-in message. The order of the variants is that of the texts in [`TRANSLATIONS`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Notice {
    Greeting,
    NoAnswer,
    NotUnderstood,
    Handoff,
    Closed,
}

impl Notice {
    /// Returns the message in `language`, in its base language, or in English.
    pub(crate) fn text(self, language: &str) -> &'static str {
        let code = match language {
            "zh-Hant" | "zh-TW" | "zh-HK" => "zh-Hant",
            _ => language.split('-').next().unwrap_or_default(),
        };
        let found = TRANSLATIONS.iter().find(|(known, _)| *known == code);
        found.unwrap_or(&TRANSLATIONS[0]).1[self as usize]
    }
}

static TRANSLATIONS: [(&str, [&str; 5]); 15] = [
    (
        "en",
        [
            "Hello! What can I help you with?",
            "Sorry, I don't know the answer to that.",
            "Sorry, I didn't understand that.",
            "I'll pass you to a colleague.",
            "Our team is away right now and will reply during business hours.",
        ],
    ),
    (
        "ar",
        [
            "مرحبًا! كيف يمكنني مساعدتك؟",
            "عذرًا، لا أعرف الإجابة عن ذلك.",
            "عذرًا، لم أفهم ذلك.",
            "سأحوّلك إلى أحد الزملاء.",
            "فريقنا غير متاح الآن وسيرد خلال ساعات العمل.",
        ],
    ),
    (
        "de",
        [
            "Hallo! Wie kann ich Ihnen helfen?",
            "Darauf weiß ich leider keine Antwort.",
            "Das habe ich leider nicht verstanden.",
            "Ich leite Sie an unser Team weiter.",
            "Unser Team ist gerade nicht da und antwortet während der Geschäftszeiten.",
        ],
    ),
    (
        "es",
        [
            "¡Hola! ¿En qué puedo ayudarte?",
            "Lo siento, no sé la respuesta.",
            "Lo siento, no lo he entendido.",
            "Te paso con alguien del equipo.",
            "Nuestro equipo no está disponible ahora y responderá en el horario de atención.",
        ],
    ),
    (
        "fr",
        [
            "Bonjour ! Comment puis-je vous aider ?",
            "Désolé, je ne connais pas la réponse.",
            "Désolé, je n’ai pas compris.",
            "Je vous mets en relation avec un conseiller.",
            "Notre équipe est absente et vous répondra pendant les heures d’ouverture.",
        ],
    ),
    (
        "he",
        [
            "שלום! איך אפשר לעזור?",
            "לצערי אין לי תשובה לכך.",
            "סליחה, לא הבנתי.",
            "אעביר אותך לנציג.",
            "הצוות שלנו אינו זמין כעת וישיב בשעות הפעילות.",
        ],
    ),
    (
        "it",
        [
            "Ciao! Come posso aiutarti?",
            "Mi dispiace, non conosco la risposta.",
            "Mi dispiace, non ho capito.",
            "Ti passo a un collega.",
            "Il nostro team non è disponibile e risponderà durante l’orario di apertura.",
        ],
    ),
    (
        "ja",
        [
            "こんにちは。ご用件をお聞かせください。",
            "申し訳ありません。そのご質問の答えは分かりません。",
            "申し訳ありません。ご回答を理解できませんでした。",
            "担当者におつなぎします。",
            "ただいま営業時間外です。営業時間内に担当者よりご返信します。",
        ],
    ),
    (
        "ko",
        [
            "안녕하세요! 무엇을 도와드릴까요?",
            "죄송하지만 그 질문의 답은 알지 못합니다.",
            "죄송하지만 이해하지 못했습니다.",
            "상담원에게 연결해 드리겠습니다.",
            "지금은 운영 시간이 아닙니다. 운영 시간에 답변드리겠습니다.",
        ],
    ),
    (
        "nl",
        [
            "Hallo! Waarmee kan ik helpen?",
            "Sorry, daar weet ik het antwoord niet op.",
            "Sorry, dat heb ik niet begrepen.",
            "Ik verbind je door met een collega.",
            "Ons team is nu afwezig en antwoordt tijdens de openingstijden.",
        ],
    ),
    (
        "pl",
        [
            "Dzień dobry! W czym mogę pomóc?",
            "Niestety nie znam odpowiedzi na to pytanie.",
            "Przepraszam, nie rozumiem.",
            "Przekazuję rozmowę konsultantowi.",
            "Nasz zespół jest teraz niedostępny i odpowie w godzinach pracy.",
        ],
    ),
    (
        "pt",
        [
            "Olá! Como posso ajudar?",
            "Desculpe, não sei a resposta.",
            "Desculpe, não entendi.",
            "Vou transferir você para um colega.",
            "Nossa equipe está ausente e responderá no horário de atendimento.",
        ],
    ),
    (
        "tr",
        [
            "Merhaba! Size nasıl yardımcı olabilirim?",
            "Üzgünüm, bunun yanıtını bilmiyorum.",
            "Üzgünüm, anlayamadım.",
            "Sizi bir temsilciye aktarıyorum.",
            "Ekibimiz şu anda çevrimdışı ve çalışma saatlerinde yanıt verecek.",
        ],
    ),
    (
        "zh",
        [
            "您好！请问有什么可以帮您？",
            "抱歉，我不知道这个问题的答案。",
            "抱歉，我没有理解您的回答。",
            "正在为您转接人工客服。",
            "现在是非工作时间，我们会在工作时间回复您。",
        ],
    ),
    (
        "zh-Hant",
        [
            "您好！請問有什麼可以協助您？",
            "抱歉，我不知道這個問題的答案。",
            "抱歉，我沒有理解您的回答。",
            "正在為您轉接客服人員。",
            "現在是非服務時間，我們會在服務時間回覆您。",
        ],
    ),
];
