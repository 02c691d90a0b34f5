//! The fixed wording of transcripts, in the languages of the widget.

/// The wording in one language. `{}` stands for a value.
pub(super) struct Wording {
    pub code: &'static str,
    pub title: &'static str,
    pub support: &'static str,
    pub you: &'static str,
    pub bot: &'static str,
    pub date_format: &'static str,
    pub attachment: &'static str,
    pub shortened: &'static str,
    /// A sentence, followed by a space if the language separates sentences with one.
    pub time_zone: &'static str,
    pub reply: &'static str,
}

/// Returns the wording for a BCP 47 language tag, or the English one.
pub(super) fn for_language(tag: &str) -> &'static Wording {
    let tag = tag.to_ascii_lowercase();
    let subtags: Vec<&str> = tag.split(['-', '_']).collect();
    let code = match subtags.as_slice() {
        ["zh", "hant" | "tw" | "hk" | "mo", ..] => "zh-Hant",
        ["zh", ..] => "zh-Hans",
        other => other.first().copied().unwrap_or_default(),
    };
    WORDINGS
        .iter()
        .find(|wording| wording.code == code)
        .unwrap_or(&WORDINGS[0])
}

static WORDINGS: [Wording; 15] = [
    Wording {
        code: "en",
        title: "Your conversation with {}",
        support: "Support",
        you: "You",
        bot: "bot",
        date_format: "%A, %B %-d, %Y",
        attachment: "Attachment: {}",
        shortened: "This conversation is too long for one email, so only its latest part is shown.",
        time_zone: "Time zone: {}. ",
        reply: "Reply to this email if you need more help.",
    },
    Wording {
        code: "ja",
        title: "{}へのお問い合わせ履歴",
        support: "サポート",
        you: "お客様",
        bot: "ボット",
        date_format: "%Y年%-m月%-d日",
        attachment: "添付ファイル：{}",
        shortened: "履歴が長いため、最新の部分のみを掲載しています。",
        time_zone: "タイムゾーン：{}。",
        reply: "ご不明な点がございましたら、このメールにご返信ください。",
    },
    Wording {
        code: "de",
        title: "Ihre Unterhaltung mit {}",
        support: "Support",
        you: "Sie",
        bot: "Bot",
        date_format: "%d.%m.%Y",
        attachment: "Anhang: {}",
        shortened: "Diese Unterhaltung ist zu lang für eine E-Mail. Nur der letzte Teil wird angezeigt.",
        time_zone: "Zeitzone: {}. ",
        reply: "Antworten Sie auf diese E-Mail, wenn Sie weitere Hilfe benötigen.",
    },
    Wording {
        code: "fr",
        title: "Votre conversation avec {}",
        support: "Assistance",
        you: "Vous",
        bot: "bot",
        date_format: "%d/%m/%Y",
        attachment: "Pièce jointe : {}",
        shortened: "Cette conversation est trop longue pour un e-mail. Seule la fin est affichée.",
        time_zone: "Fuseau horaire : {}. ",
        reply: "Répondez à cet e-mail si vous avez encore besoin d’aide.",
    },
    Wording {
        code: "es",
        title: "Tu conversación con {}",
        support: "Soporte",
        you: "Tú",
        bot: "bot",
        date_format: "%d/%m/%Y",
        attachment: "Archivo adjunto: {}",
        shortened: "Esta conversación es demasiado larga para un correo. Solo se muestra la última parte.",
        time_zone: "Zona horaria: {}. ",
        reply: "Responde a este correo si necesitas más ayuda.",
    },
    Wording {
        code: "pt",
        title: "Sua conversa com {}",
        support: "Suporte",
        you: "Você",
        bot: "bot",
        date_format: "%d/%m/%Y",
        attachment: "Anexo: {}",
        shortened: "Esta conversa é longa demais para um e-mail. Apenas a parte final é exibida.",
        time_zone: "Fuso horário: {}. ",
        reply: "Responda a este e-mail se precisar de mais ajuda.",
    },
    Wording {
        code: "it",
        title: "La tua conversazione con {}",
        support: "Assistenza",
        you: "Tu",
        bot: "bot",
        date_format: "%d/%m/%Y",
        attachment: "Allegato: {}",
        shortened: "Questa conversazione è troppo lunga per un’email. È mostrata solo l’ultima parte.",
        time_zone: "Fuso orario: {}. ",
        reply: "Rispondi a questa email se hai ancora bisogno di aiuto.",
    },
    Wording {
        code: "nl",
        title: "Je gesprek met {}",
        support: "Klantenservice",
        you: "Jij",
        bot: "bot",
        date_format: "%d-%m-%Y",
        attachment: "Bijlage: {}",
        shortened: "Dit gesprek is te lang voor één e-mail. Alleen het laatste deel wordt getoond.",
        time_zone: "Tijdzone: {}. ",
        reply: "Beantwoord deze e-mail als je meer hulp nodig hebt.",
    },
    Wording {
        code: "pl",
        title: "Twoja rozmowa: {}",
        support: "Obsługa klienta",
        you: "Ty",
        bot: "bot",
        date_format: "%d.%m.%Y",
        attachment: "Załącznik: {}",
        shortened: "Ta rozmowa jest za długa na jeden e-mail. Pokazano tylko jej ostatnią część.",
        time_zone: "Strefa czasowa: {}. ",
        reply: "Odpowiedz na ten e-mail, jeśli potrzebujesz dalszej pomocy.",
    },
    Wording {
        code: "tr",
        title: "{} ile görüşmeniz",
        support: "Destek",
        you: "Siz",
        bot: "bot",
        date_format: "%d.%m.%Y",
        attachment: "Ek: {}",
        shortened: "Bu görüşme tek bir e-posta için çok uzun. Yalnızca son bölümü gösteriliyor.",
        time_zone: "Saat dilimi: {}. ",
        reply: "Daha fazla yardım için bu e-postayı yanıtlayın.",
    },
    Wording {
        code: "ko",
        title: "{} 상담 내역",
        support: "고객 지원",
        you: "고객님",
        bot: "봇",
        date_format: "%Y년 %-m월 %-d일",
        attachment: "첨부 파일: {}",
        shortened: "대화가 길어 최근 내용만 표시됩니다.",
        time_zone: "시간대: {}. ",
        reply: "도움이 더 필요하시면 이 이메일에 회신해 주세요.",
    },
    Wording {
        code: "zh-Hans",
        title: "您与{}的对话",
        support: "客服",
        you: "您",
        bot: "机器人",
        date_format: "%Y年%-m月%-d日",
        attachment: "附件：{}",
        shortened: "对话过长，此邮件仅显示最近的部分。",
        time_zone: "时区：{}。",
        reply: "如需更多帮助，请回复此邮件。",
    },
    Wording {
        code: "zh-Hant",
        title: "您與{}的對話",
        support: "客服",
        you: "您",
        bot: "機器人",
        date_format: "%Y年%-m月%-d日",
        attachment: "附件：{}",
        shortened: "對話過長，此郵件僅顯示最近的部分。",
        time_zone: "時區：{}。",
        reply: "如需更多協助，請回覆此郵件。",
    },
    Wording {
        code: "ar",
        title: "محادثتك مع {}",
        support: "الدعم",
        you: "أنت",
        bot: "روبوت",
        date_format: "%d/%m/%Y",
        attachment: "مرفق: {}",
        shortened: "هذه المحادثة طويلة جدًا، لذا يظهر الجزء الأخير منها فقط.",
        time_zone: "المنطقة الزمنية: {}. ",
        reply: "يمكنك الرد على هذه الرسالة إذا احتجت إلى مزيد من المساعدة.",
    },
    Wording {
        code: "he",
        title: "השיחה שלך עם {}",
        support: "תמיכה",
        you: "אני",
        bot: "בוט",
        date_format: "%d.%m.%Y",
        attachment: "קובץ מצורף: {}",
        shortened: "השיחה ארוכה מדי להודעת אימייל אחת, ולכן מוצג רק חלקה האחרון.",
        time_zone: "אזור זמן: {}. ",
        reply: "לעזרה נוספת אפשר להשיב להודעה זו.",
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_selects_its_language_and_script() {
        let codes = ["pt-BR", "zh-TW", "zh-Hans-HK", "sw", ""].map(|tag| for_language(tag).code);
        assert_eq!(codes, ["pt", "zh-Hant", "zh-Hans", "en", "en"]);
    }

    #[test]
    fn every_wording_has_its_placeholders() {
        for wording in &WORDINGS {
            for text in [wording.title, wording.attachment, wording.time_zone] {
                assert_eq!(text.matches("{}").count(), 1, "{text}");
            }
        }
    }
}
