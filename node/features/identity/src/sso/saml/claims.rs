//! Turns the subject and attributes of a verified assertion into the claims that the settings refer to.

use protocol::login::Login;
use saml_rs::util::Value as Extracted;
use saml_rs::{NameId, NameIdFormat};
use serde_json::Value;

use crate::sso::error::SsoError;
use crate::sso::provider::{Claims, User};

/// The usual names of the attribute with the email address, in order of preference.
const EMAIL_ATTRIBUTES: [&str; 5] = [
    "email",
    "mail",
    "http://schemas.xmlsoap.org/ws/2005/05/identity/claims/emailaddress",
    "urn:oid:0.9.2342.19200300.100.1.3",
    "urn:oid:1.2.840.113549.1.9.1",
];

/// Returns the user with this name ID and these attributes. An attribute with one value is a string, and else a list.
pub(super) fn user(login: &Login, name_id: &NameId, attributes: Option<&Extracted>) -> Result<User, SsoError> {
    // The account would be linked to a name that never comes again.
    if name_id.format() == Some(&NameIdFormat::Transient) {
        return Err(SsoError::TransientNameId);
    }
    let subject = name_id.value().to_owned();
    if subject.trim().is_empty() || subject.len() > 255 {
        return Err(SsoError::InvalidToken(
            "its name ID must have 1 to 255 bytes".to_owned(),
        ));
    }
    let separator = login.saml.as_ref().and_then(|saml| saml.groups_separator.as_deref());
    let mut claims = Claims::new();
    if let Some(Extracted::Object(attributes)) = attributes {
        for (name, extracted) in attributes {
            let mut values = texts(extracted);
            if let Some(separator) = separator.filter(|_| *name == login.groups_claim) {
                let parts = values.into_iter().flat_map(|value| value.split(separator));
                values = parts.map(str::trim).collect();
            }
            // The library returns a value that holds an element, such as a `NameID`, as empty.
            values.retain(|value| !value.trim().is_empty());
            let claim = match values.len() {
                0 => continue,
                1 => Value::from(values[0]),
                _ => Value::from(values),
            };
            claims.insert(name.clone(), claim);
        }
    }
    let is_address = name_id.format() == Some(&NameIdFormat::EmailAddress);
    let email = EMAIL_ATTRIBUTES.into_iter().find_map(|name| claims.get(name).cloned());
    if let Some(email) = email.or_else(|| is_address.then(|| Value::from(subject.as_str()))) {
        claims.insert("email".to_owned(), email);
    }
    claims.insert("NameID".to_owned(), Value::from(subject.as_str()));
    // SAML has no such flag. The signature vouches for the address, unless the settings ask for more.
    if login.external_id_claim.is_none() {
        claims.entry("email_verified").or_insert(Value::Bool(true));
    }
    Ok(User { subject, claims })
}

/// Returns all values of an attribute. The library nests those of a repeated one, and its own accessor drops them.
fn texts(extracted: &Extracted) -> Vec<&str> {
    match extracted {
        Extracted::Str(text) => vec![text.as_str()],
        Extracted::Array(items) => items.iter().flat_map(texts).collect(),
        Extracted::Null | Extracted::Object(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use saml_rs::xml::{extract, fields};
    use serde_json::json;

    use super::*;

    fn claims(saml: Value, attributes: &[(&str, &str)]) -> Claims {
        let login = json!({"issuer": "urn:idp", "client_id": "kaiwa", "saml": saml});
        let login: Login = serde_json::from_value(login).unwrap();
        let mut xml = "<Assertion><AttributeStatement>".to_owned();
        for (name, values) in attributes {
            let values = values.replace('|', "</AttributeValue><AttributeValue>");
            xml += &format!("<Attribute Name=\"{name}\"><AttributeValue>{values}</AttributeValue></Attribute>");
        }
        xml += "</AttributeStatement></Assertion>";
        let extracted = extract(&xml, &fields::login_response_fields(&xml)).unwrap();
        let name_id = NameId::new("ann@example.org", Some(NameIdFormat::EmailAddress));
        user(&login, &name_id, extracted.get("attributes")).unwrap().claims
    }

    #[test]
    fn repeated_attributes_are_merged_and_empty_values_dropped() {
        let attributes = [
            ("groups", "a"),
            ("groups", "b|c"),
            ("groups", ""),
            ("id", "<NameID>1</NameID>"),
        ];
        let claims = claims(json!({}), &attributes);
        assert_eq!(claims["groups"], json!(["a", "b", "c"]));
        assert!(!claims.contains_key("id"));
    }

    #[test]
    fn only_groups_are_split_and_only_on_request() {
        let attributes = [("groups", "a, b,"), ("name", "Berg, Mia")];
        assert_eq!(claims(json!({}), &attributes)["groups"], "a, b,");
        let split = claims(json!({"groups_separator": ","}), &attributes);
        assert_eq!(split["groups"], json!(["a", "b"]));
        assert_eq!(split["name"], "Berg, Mia");
    }

    #[test]
    fn the_address_comes_from_an_attribute_or_else_the_name_id() {
        assert_eq!(
            claims(json!({}), &[("mail", "a@example.org")])["email"],
            "a@example.org"
        );
        assert_eq!(claims(json!({}), &[])["email"], "ann@example.org");
    }
}
