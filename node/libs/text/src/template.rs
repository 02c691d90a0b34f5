//! Message templates: a subset of Jinja with variables, filters and conditions. `docs/administrators/templates.md` is the reference.
//!
//! The output is plain text. Values are inserted as they are and are never evaluated, so they may come from customers.

use std::collections::BTreeMap;

use minijinja::machinery::{Instruction, Token, get_compiled_template, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::{Environment, ErrorKind, UndefinedBehavior, Value, filters};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The maximum size of a rendered text in bytes, which is also the limit of a message body.
const OUTPUT_MAX_BYTES: usize = 32 << 10;
/// The work budget that bounds the time and memory of one rendering. Each instruction, and each 64 bytes of data, costs
/// one unit.
const FUEL: u64 = 5_000;
/// The maximum number of tokens in one template tag. Together with `STATEMENTS_MAX`, it prevents a stack overflow in
/// the template compiler, which recurses on chained operators and `elif` branches.
const TAG_TOKENS_MAX: usize = 64;
const STATEMENTS_MAX: usize = 64;

const STATEMENTS: [&str; 4] = ["if", "elif", "else", "endif"];
/// The names of the filters that templates may use. They must match the filters that [`environment`] registers.
const FILTERS: [&str; 7] = ["default", "upper", "lower", "title", "capitalize", "trim", "urlencode"];
const TESTS: [&str; 2] = ["defined", "undefined"];

/// The characters that `urlencode` escapes: all except the unreserved characters of RFC 3986.
const URL_COMPONENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The reason that a template is invalid or cannot be rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// The template has a placeholder in single braces, such as `{name}`, which would otherwise be sent literally.
    #[error("`{written}` is not a placeholder: write `{replacement}`")]
    SingleBraces {
        /// The placeholder as it appears in the template.
        written: String,
        /// The same placeholder in template syntax.
        replacement: String,
    },
    /// The template has a syntax error, uses an unsupported feature, or applies an operator to the wrong type.
    #[error("invalid template: {0}")]
    Invalid(String),
    /// A variable that the template requires has no value. Contains the names of all template variables without a
    /// value.
    #[error("the template has no value for `{}`: supply one, or use the `default` filter", .0.join("`, `"))]
    MissingValue(Vec<String>),
    /// Rendering exceeded the output size limit or the computation limit.
    #[error("rendering the template exceeded the output size limit or the computation limit")]
    TooLarge,
    /// The rendered text is blank.
    #[error("the template produces no text")]
    Empty,
}

impl From<minijinja::Error> for TemplateError {
    fn from(error: minijinja::Error) -> Self {
        if error.kind() == ErrorKind::OutOfFuel {
            return Self::TooLarge;
        }
        let detail = error.detail().map_or_else(|| error.kind().to_string(), str::to_owned);
        Self::Invalid(format!("line {}: {detail}", error.line().unwrap_or(1)))
    }
}

/// A validated template.
///
/// ```
/// use text::template::Template;
///
/// let template = Template::parse("Hello, {{ name | default('there') }}.")?;
/// assert_eq!(template.render(&serde_json::json!({ "name": "Hana" }))?, "Hello, Hana.");
/// assert_eq!(template.render(&serde_json::json!({}))?, "Hello, there.");
/// # Ok::<(), text::template::TemplateError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Template<'a> {
    source: &'a str,
    /// The names of the variables that the template uses, sorted.
    variables: Vec<String>,
}

impl<'a> Template<'a> {
    /// Parses `source` and checks that it uses only the supported subset of Jinja.
    ///
    /// # Errors
    /// Returns [`TemplateError::SingleBraces`] for a placeholder such as `{name}`, or [`TemplateError::Invalid`] for a
    /// syntax error or an unsupported feature.
    pub fn parse(source: &'a str) -> Result<Self, TemplateError> {
        check_tokens(source)?;
        let environment = environment();
        let template = environment.template_from_str(source)?;
        // minijinja resolves these names only when it executes them, which for a rare branch could be months later.
        let instructions = &get_compiled_template(&template).instructions;
        for instruction in (0..=u32::MAX).map_while(|index| instructions.get(index)) {
            match instruction {
                Instruction::ApplyFilter(name, ..) => check_name("filter", name, &FILTERS)?,
                Instruction::PerformTest(name, ..) => check_name("test", name, &TESTS)?,
                Instruction::CallFunction(..)
                | Instruction::CallMethod(..)
                | Instruction::CallObject(..)
                | Instruction::FastRecurse => {
                    let detail = "function calls are not supported";
                    return Err(TemplateError::Invalid(detail.to_owned()));
                }
                _ => {}
            }
        }
        let mut variables = Vec::from_iter(template.undeclared_variables(false));
        variables.sort();
        Ok(Self { source, variables })
    }

    /// Returns the names of the variables that the template uses, sorted.
    pub fn variables(&self) -> &[String] {
        &self.variables
    }

    /// Returns whether the template refers to the variable `name`.
    pub fn uses(&self, name: &str) -> bool {
        self.variables.contains(&variable_name(name))
    }

    /// Renders the template, using the members of the JSON object `values` as variables.
    ///
    /// Only non-empty strings, numbers and booleans are usable. Any other value is treated as missing. Keys that are
    /// not valid identifiers are converted with underscores, so `first name` becomes `first_name`.
    ///
    /// # Errors
    /// Returns [`TemplateError::MissingValue`] if the template uses a missing value, except in a condition or with the
    /// `default` filter. Also fails if the result is blank or too large.
    pub fn render(&self, values: &serde_json::Value) -> Result<String, TemplateError> {
        let context = context(values);
        let missing = self.variables.iter().filter(|name| !context.contains_key(*name));
        let missing: Vec<String> = missing.cloned().collect();
        let rendered = environment().render_str(self.source, Value::from_pairs(context));
        match rendered {
            Ok(text) if text.len() > OUTPUT_MAX_BYTES => Err(TemplateError::TooLarge),
            Ok(text) if text.trim().is_empty() => Err(TemplateError::Empty),
            Ok(text) => Ok(text),
            Err(error) if error.kind() == ErrorKind::UndefinedError && !missing.is_empty() => {
                Err(TemplateError::MissingValue(missing))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Parses and renders a template in one step.
///
/// # Errors
/// Returns an error if the template is invalid, a required value is missing, or the result is blank or too large. See
/// [`Template::parse`] and [`Template::render`].
pub fn render(source: &str, values: &serde_json::Value) -> Result<String, TemplateError> {
    Template::parse(source)?.render(values)
}

fn environment<'source>() -> Environment<'source> {
    let mut environment = Environment::empty();
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    environment.set_fuel(Some(FUEL));
    environment.add_filter("default", filters::default);
    environment.add_filter("upper", filters::upper);
    environment.add_filter("lower", filters::lower);
    environment.add_filter("title", filters::title);
    environment.add_filter("capitalize", filters::capitalize);
    environment.add_filter("trim", filters::trim);
    environment.add_filter("urlencode", urlencode);
    environment.add_test("defined", minijinja::tests::is_defined);
    environment.add_test("undefined", minijinja::tests::is_undefined);
    environment
}

/// Percent-encodes a value. Unlike the template engine's built-in filter, this one escapes `/` and rejects a missing
/// value.
fn urlencode(value: String) -> String {
    utf8_percent_encode(&value, URL_COMPONENT).to_string()
}

fn context(values: &serde_json::Value) -> BTreeMap<String, Value> {
    let mut context = BTreeMap::new();
    for (name, value) in values.as_object().into_iter().flatten() {
        let value = match value {
            serde_json::Value::String(text) if !text.is_empty() => Value::from(text.as_str()),
            serde_json::Value::Bool(flag) => Value::from(*flag),
            serde_json::Value::Number(number) => match number.as_i64() {
                Some(integer) => Value::from(integer),
                None => Value::from(number.as_f64()),
            },
            _ => continue,
        };
        // An exact name wins, so that a customer's `order-status` cannot shadow the `order_status` that staff set.
        let variable = variable_name(name);
        if variable == *name || values.get(&variable).is_none() {
            context.insert(variable, value);
        }
    }
    context
}

fn variable_name(name: &str) -> String {
    name.replace(|c: char| !c.is_alphanumeric(), "_")
}

/// Checks a template's tokens before it is compiled. Rejects unsupported syntax, single-brace placeholders in literal
/// text, and templates with too many statements or tokens.
fn check_tokens(source: &str) -> Result<(), TemplateError> {
    let (mut tag_tokens, mut statements, mut starts_statement) = (0, 0, false);
    let mut allow_list = TokenAllowList::default();
    for token in tokenize(source, false, SyntaxConfig::default()) {
        let (token, _) = token?;
        allow_list.check(&token)?;
        match &token {
            Token::TemplateData(text) => check_literal(text)?,
            Token::VariableStart | Token::BlockStart => tag_tokens = 0,
            Token::Ident(name) if starts_statement => {
                check_name("statement", name, &STATEMENTS)?;
                statements += 1;
            }
            _ => tag_tokens += 1,
        }
        starts_statement = matches!(token, Token::BlockStart);
        if tag_tokens > TAG_TOKENS_MAX || statements > STATEMENTS_MAX {
            return Err(TemplateError::Invalid(format!(
                "too complex; the limits are {STATEMENTS_MAX} statements, and {TAG_TOKENS_MAX} tokens in each tag"
            )));
        }
    }
    Ok(())
}

/// A token validator that rejects template syntax that could use excessive time or memory.
///
/// The engine's fuel limit is not enough, because it does not apply to constant expressions evaluated at compile time.
/// The repetition operator `*` is rejected, and lists are allowed only after `in`. Converting a list to a string
/// escapes its items, which can double their length each time.
#[derive(Default)]
struct TokenAllowList<'a> {
    /// The previous token, if it was an identifier.
    previous_name: Option<&'a str>,
    /// For each open bracket or parenthesis, whether it may contain commas. Any other comma would build a tuple.
    allows_commas: Vec<bool>,
}

impl<'a> TokenAllowList<'a> {
    fn check(&mut self, token: &Token<'a>) -> Result<(), TemplateError> {
        let previous_name = self.previous_name.take();
        match token {
            Token::Ident(name) => self.previous_name = Some(*name),
            // The cost of `trim(characters)` is the product of two lengths.
            Token::ParenOpen if previous_name == Some("trim") => {
                let detail = "the filter `trim` takes no arguments: write it without parentheses";
                return Err(TemplateError::Invalid(detail.to_owned()));
            }
            Token::ParenOpen => self.allows_commas.push(previous_name == Some("default")),
            Token::BracketOpen if previous_name == Some("in") => self.allows_commas.push(true),
            Token::ParenClose | Token::BracketClose => {
                self.allows_commas.pop();
            }
            Token::Comma if self.allows_commas.last() == Some(&true) => {}
            Token::Dot => {
                let detail = "`.` is not supported: write an underscore instead, as in `first_name`";
                return Err(TemplateError::Invalid(detail.to_owned()));
            }
            Token::BracketOpen | Token::Comma => {
                let detail = format!("{token} is not supported here: a list may only follow `in`, as in `a in [1, 2]`");
                return Err(TemplateError::Invalid(detail));
            }
            Token::TemplateData(_)
            | Token::VariableStart
            | Token::VariableEnd
            | Token::BlockStart
            | Token::BlockEnd
            | Token::Str(_)
            | Token::String(_)
            | Token::Int(_)
            | Token::Int128(_)
            | Token::Float(_)
            | Token::Plus
            | Token::Minus
            | Token::Div
            | Token::FloorDiv
            | Token::Mod
            | Token::Tilde
            | Token::Pipe
            | Token::Eq
            | Token::Ne
            | Token::Gt
            | Token::Gte
            | Token::Lt
            | Token::Lte => {}
            _ => {
                let detail = format!("{token} is not supported: use a comparison, or one of + - / // % ~");
                return Err(TemplateError::Invalid(detail));
            }
        }
        Ok(())
    }
}

fn check_name(kind: &str, name: &str, supported: &[&str]) -> Result<(), TemplateError> {
    if supported.contains(&name) {
        return Ok(());
    }
    let detail = format!(
        "the {kind} `{name}` is not supported: use one of {}",
        supported.join(", ")
    );
    Err(TemplateError::Invalid(detail))
}

fn check_literal(text: &str) -> Result<(), TemplateError> {
    for (inner, _) in text.split('{').skip(1).filter_map(|rest| rest.split_once('}')) {
        let name = inner.trim();
        if !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_-. ".contains(c)) {
            return Err(TemplateError::SingleBraces {
                written: format!("{{{inner}}}"),
                replacement: format!("{{{{ {} }}}}", variable_name(name)),
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn renders_values_filters_and_conditions() {
        let values =
            json!({ "name": "hana", "items": 2, "total": 249.9, "vip": true, "first name": "Hana", "注文": "A7" });
        for (source, expected) in [
            ("Hello, {{ name }}: {{name}}!", "Hello, hana: hana!"),
            ("{{ name | upper }} {{ name | title }}", "HANA Hana"),
            ("{{ 'A B' | lower | capitalize }}{{ ' c ' | trim }}", "A bc"),
            ("{{ items }} for {{ total }}", "2 for 249.9"),
            (
                "{% if items > 2 %}many{% elif vip %}few{% else %}none{% endif %}",
                "few",
            ),
            ("{{ (items + 5) // 2 % 2 - 1 }}{{ name ~ '*' }}", "0hana*"),
            ("{% if name in ['ken', 'hana'] and items not in [1] %}a{% endif %}", "a"),
            ("{{ 0 | default('none', true) }}", "none"),
            ("{{ first_name }} {{ 注文 }}", "Hana A7"),
            (r#"{"a": 1} {} {{ "{name}" }}"#, r#"{"a": 1} {} {name}"#),
        ] {
            assert_eq!(render(source, &values).as_deref(), Ok(expected), "{source}");
        }
    }

    #[test]
    fn a_missing_value_is_an_error_unless_the_template_handles_it() {
        for values in [json!({}), json!({ "name": null }), json!({ "name": "" })] {
            for source in [
                "Hi {{ name }}",
                "Hi {{ name | upper }}",
                "Hi {{ name | urlencode }}",
                "{% if name == 'x' %}a{% endif %}b",
            ] {
                let missing = TemplateError::MissingValue(vec!["name".to_owned()]);
                assert_eq!(render(source, &values), Err(missing), "{source}");
            }
            for source in [
                "Hi{{ name | default('') }}",
                "Hi{% if name %} {{ name }}{% endif %}",
                "Hi{% if name is defined and name == 'x' %}!{% endif %}",
                "{% if name is undefined %}Hi{% endif %}",
            ] {
                assert_eq!(render(source, &values).as_deref(), Ok("Hi"), "{source}");
            }
        }
    }

    #[test]
    fn values_are_neither_evaluated_nor_escaped() {
        let name = "{{ secret }} {% if %} {secret} <b> & \"x\"";
        let values = json!({ "name": name, "secret": "s3cret" });
        assert_eq!(render("{{ name }}", &values).as_deref(), Ok(name));
    }

    #[test]
    fn urlencode_escapes_a_url_component() {
        let rendered = render(
            "https://shop.example/{{ id | urlencode }}",
            &json!({ "id": "../a b?c=é&d#" }),
        );
        assert_eq!(rendered.unwrap(), "https://shop.example/..%2Fa%20b%3Fc%3D%C3%A9%26d%23");
    }

    #[test]
    fn an_exact_name_is_not_shadowed() {
        let values = json!({ "a-b": "forged", "a_b": "real", "a~b": "forged" });
        assert_eq!(render("{{ a_b }}", &values).unwrap(), "real");
    }

    #[test]
    fn single_braces_are_rejected_with_the_new_form() {
        let error = Template::parse("{{ a }}, dear {first name}!").unwrap_err();
        assert_eq!(
            error.to_string(),
            "`{first name}` is not a placeholder: write `{{ first_name }}`"
        );
    }

    #[test]
    fn invalid_templates_are_rejected_before_rendering() {
        let deep = format!("{{{{ {}a }}}}", "not ".repeat(10_000));
        let long = format!("{{% if a %}}{}{{% endif %}}", "{% elif a %}".repeat(5_000));
        for (source, expected) in [
            ("a\n{{ name", "line 2"),
            ("{% if a %}b", "invalid template"),
            ("{% if a %}{{ a | uper }}{% endif %}", "filter `uper`"),
            ("{{ a is odd }}", "test `odd`"),
            ("{% for a in b %}{% endfor %}", "statement `for`"),
            ("{% include 'x' %}", "statement `include`"),
            ("{{ range(9) }}", "function calls"),
            ("{{ customer.name }}", "`.`"),
            (deep.as_str(), "limits"),
            (long.as_str(), "limits"),
        ] {
            let error = Template::parse(source).unwrap_err().to_string();
            assert!(error.contains(expected), "{source:.40}: {error}");
        }
    }

    #[test]
    fn constructs_that_multiply_their_input_are_rejected() {
        for (source, expected) in [
            ("{{ 'a' * 2 }}", "`*` is not supported"),
            ("{% if a in [1] * 2 %}b{% endif %}", "`*` is not supported"),
            ("{{ 2 ** 2 }}", "`**` is not supported"),
            ("{{ ['a'] }}", "`[` is not supported"),
            ("{{ a in [['a']] }}", "`[` is not supported"),
            ("{{ a[0] }}", "`[` is not supported"),
            ("{{ ('a', 'b') }}", "`,` is not supported"),
            ("{{ a | default(('a', 'b')) }}", "`,` is not supported"),
            ("{{ {'a': 1} }}", "`{` is not supported"),
            ("{{ a | trim('b') }}", "takes no arguments"),
            ("{{ a | indent(2) }}", "filter `indent`"),
            ("{{ a | join('b') }}", "filter `join`"),
            ("{% set a = 'b' %}", "statement `set`"),
        ] {
            let error = Template::parse(source).unwrap_err().to_string();
            assert!(error.contains(expected), "{source}: {error}");
        }
    }

    #[test]
    fn output_is_bounded_and_never_blank() {
        let values = json!({ "a": "x".repeat(OUTPUT_MAX_BYTES) });
        assert_eq!(render("{{ a }}", &values).unwrap().len(), OUTPUT_MAX_BYTES);
        assert_eq!(render("{{ a }}!", &values), Err(TemplateError::TooLarge));
        let wasteful = "{% if a ~ a ~ a ~ a ~ a ~ a ~ a ~ a ~ a ~ a ~ a ~ a %}short{% endif %}";
        assert_eq!(render(wasteful, &values), Err(TemplateError::TooLarge));
        assert_eq!(render(" {% if c %}c{% endif %}", &values), Err(TemplateError::Empty));
    }

    #[test]
    fn reports_the_values_that_it_uses() {
        let template = Template::parse("link {% if customer_since %}{{ name }}{% endif %}").unwrap();
        assert!(template.uses("name") && template.uses("customer since"));
        assert!(!template.uses("link"));
    }
}
