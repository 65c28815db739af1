//! Values that change each time a chart is rendered: random passwords, certificates, and their digests.
//!
//! An upgrade keeps random values, because data may depend on them. Values that are only partly random follow the configuration.

mod text;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::Value;

use self::text::Replacements;
use self::text::TextVersions;
use super::path::PathSegment;
use super::path::format_path;
use super::path::list_parts;
use crate::secret::authority::certificate;

/// JSON pointers to the values in which two renderings of the same object differ.
pub fn list_generated_pointers(one: &Value, other: &Value) -> Vec<String> {
    let mut found = Vec::new();
    collect_differing_pointers(String::new(), one, other, &mut found);
    found
}

fn collect_differing_pointers(at: String, one: &Value, other: &Value, found: &mut Vec<String>) {
    match (one, other) {
        (one, other) if one == other => {}
        (Value::Object(a), Value::Object(b)) if a.keys().eq(b.keys()) => {
            for ((key, value), other) in a.iter().zip(b.values()) {
                let key = key.replace('~', "~0").replace('/', "~1");
                collect_differing_pointers(format!("{at}/{key}"), value, other, found);
            }
        }
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            for (index, (value, other)) in a.iter().zip(b).enumerate() {
                collect_differing_pointers(format!("{at}/{index}"), value, other, found);
            }
        }
        _ => found.push(at),
    }
}

/// Replaces generated values by those of the existing object.
pub fn keep_generated(object: &mut Value, live: &Value, generated: &[String]) {
    for pointer in generated {
        if let (Some(value), Some(there)) = (object.pointer_mut(pointer), live.pointer(pointer)) {
            value.clone_from(there);
        }
    }
}

/// Two renderings of an object, and the object that they replace.
#[derive(Debug)]
pub struct Renderings<'o> {
    /// The rendering that is applied.
    pub first: &'o mut Value,
    /// Another rendering of the same chart and values.
    pub second: &'o Value,
    /// The live object, and then the object in stored revisions. Each field comes from the first of them that has the field.
    pub former: Vec<Value>,
}

/// A field that differs between the two renderings.
struct GeneratedField {
    object: usize,
    path: Vec<PathSegment>,
    is_base64: bool,
    texts: TextVersions,
    former: Option<Value>,
}

impl GeneratedField {
    fn is_certificate(&self) -> bool {
        self.texts.first.starts_with("-----BEGIN CERTIFICATE-----")
    }
}

/// Puts the generated values of the running release into the first renderings. `is_hash_of` checks a password against a bcrypt hash.
pub fn restore_generated_values(
    objects: &mut [Renderings<'_>],
    now: Timestamp,
    is_hash_of: fn(&str, &str) -> bool,
) {
    let mut fields = Vec::new();
    for (index, renderings) in objects.iter().enumerate() {
        let mut paths = Vec::new();
        collect_differences(&mut Vec::new(), renderings.first, renderings.second, &mut paths);
        fields.extend(paths.into_iter().map(|path| read_field(index, renderings, path)));
    }
    // Each rendering signs its certificates with a new CA, so either all certificates are kept or all are renewed.
    let certificates = || fields.iter().filter(|field| field.is_certificate());
    if certificates().any(|field| {
        !certificate::is_still_suitable(
            field.texts.former.as_deref().unwrap_or_default(),
            &field.texts.first,
            now,
        )
    }) {
        let renewed: Vec<_> = certificates().map(|field| (field.object, field.texts.first.clone())).collect();
        let is_key = |field: &GeneratedField| {
            let pem = &field.texts.first;
            pem.starts_with("-----BEGIN ")
                && renewed.iter().any(|(object, renewed)| {
                    certificate::has_key(renewed, pem).unwrap_or(*object == field.object)
                })
        };
        fields.retain(|field| !field.is_certificate() && !is_key(field));
    }
    let replacements =
        Replacements::from_texts(&fields.iter().map(|field| &field.texts).collect::<Vec<_>>(), is_hash_of);
    for field in &fields {
        let first = &mut *objects[field.object].first;
        let Some(value) = field.path.iter().try_fold(first, |value, part| part.find_mut_in(value)) else {
            continue;
        };
        let follows_configuration = field.texts.is_partly_random()
            || field
                .texts
                .former
                .as_ref()
                .is_some_and(|former| replacements.wraps_password(&field.texts.first, former));
        if let Some(former) = field.former.as_ref().filter(|_| !follows_configuration) {
            value.clone_from(former);
        } else if let Some(text) = replacements.rewrite(&field.texts.first) {
            *value = if field.is_base64 { STANDARD.encode(text) } else { text }.into();
        }
    }
}

fn collect_differences(
    path: &mut Vec<PathSegment>,
    first: &Value,
    second: &Value,
    found: &mut Vec<Vec<PathSegment>>,
) {
    // A checksum in an annotation has to restart pods, even if it also covers a random value.
    if first == second || matches!(path.last(), Some(PathSegment::Key(key)) if key == "annotations") {
        return;
    }
    if first.is_string() || first.is_number() {
        found.push(path.clone());
    }
    for part in list_parts(first) {
        if let (Some(first), Some(second)) = (part.find_in(first), part.find_in(second)) {
            path.push(part);
            collect_differences(path, first, second, found);
            path.pop();
        }
    }
}

fn read_field(object: usize, renderings: &Renderings<'_>, path: Vec<PathSegment>) -> GeneratedField {
    let find = |object: &Value| path.iter().try_fold(object, |value, part| part.find_in(value)).cloned();
    let name = format_path(&path);
    let is_base64 =
        name.ends_with("caBundle") || (renderings.second["kind"] == "Secret" && name.starts_with("data"));
    let decode = |object: &Value| {
        let text = find(object)?.as_str()?.to_owned();
        if is_base64 { String::from_utf8(STANDARD.decode(text).ok()?).ok() } else { Some(text) }
    };
    let former = renderings.former.iter().find(|former| find(former).is_some_and(|value| value != ""));
    let texts = TextVersions {
        first: decode(renderings.first).unwrap_or_default(),
        second: decode(renderings.second).unwrap_or_default(),
        former: former.and_then(decode),
    };
    let former = former.and_then(find);
    GeneratedField { object, path, is_base64, texts, former }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn generated_values_are_kept() {
        let made =
            |password: &str| json!({ "data": { "a/b": password, "user": "me" }, "list": [1, password] });
        let pointers = list_generated_pointers(&made("x"), &made("y"));
        assert_eq!(pointers, ["/data/a~1b", "/list/1"]);
        let mut object = made("new");
        keep_generated(&mut object, &made("old"), &pointers);
        assert_eq!(object, made("old"));
        keep_generated(&mut object, &json!({}), &pointers);
        assert_eq!(object, made("old"));
        assert_eq!(list_generated_pointers(&json!([1]), &json!([1, 2])), [""]);
    }

    /// `NEW` is a random word in `template`, and `OLD` is the random word of the running release.
    fn restore(template: &Value, former: &Value) -> Value {
        let fill = |value: &Value, from: &str, to: &str| {
            serde_json::from_str::<Value>(&value.to_string().replace(from, to)).unwrap()
        };
        let (mut first, second) = (fill(template, "NEW", "1111111111"), fill(template, "NEW", "2222222222"));
        let former = vec![fill(former, "OLD", "0000000000")];
        let is_hash_of = |password: &str, hash: &str| hash.contains(&format!(".{password}"));
        restore_generated_values(
            &mut [Renderings { first: &mut first, second: &second, former }],
            Timestamp::UNIX_EPOCH,
            is_hash_of,
        );
        fill(&fill(&first, "1111111111", "NEW"), "0000000000", "OLD")
    }

    #[test]
    fn a_password_stays_while_the_text_around_the_password_changes() {
        let restored = restore(
            &json!({ "url": "db://new-user:NEW@new-host", "copy": "NEW" }),
            &json!({ "url": "db://user:OLD@host" }),
        );
        assert_eq!(restored, json!({ "url": "db://new-user:OLD@new-host", "copy": "OLD" }));
    }

    #[test]
    fn list_items_are_matched_by_name_and_checksums_change() {
        let template = json!({ "annotations": { "sum": "NEW" }, "env": [{ "name": "a", "value": "aNEW" }, { "name": "b", "value": "bNEW" }] });
        let former = json!({ "annotations": { "sum": "OLD" }, "env": [{ "name": "b", "value": "short" }] });
        assert_eq!(restore(&template, &former).to_string(), template.to_string().replace("bNEW", "short"));
    }

    #[test]
    fn a_hash_stays_only_if_its_password_stays() {
        let hash = |of: &str| format!("me:$2a$10${of}{}", "x".repeat(42));
        let template = json!({ "password": "NEW", "random": hash(".NEW"), "configured": hash("sNEW") });
        let restored = restore(
            &template,
            &json!({ "password": "OLD", "random": hash(".OLD"), "configured": hash("sOLD") }),
        );
        assert_eq!(
            restored,
            json!({ "password": "OLD", "random": hash(".OLD"), "configured": hash("sNEW") })
        );
    }

    #[test]
    fn encoded_and_hashed_copies_of_a_password_agree_with_the_password() {
        let render = |user: &str, password: &str| {
            let (login, sum) = (
                STANDARD.encode(format!("{user}:{password}")),
                crate::value::digest::sha256(password.as_bytes()),
            );
            json!({ "password": password, "login": login, "header": format!("Basic {login}"), "edited": login, "sum": sum })
        };
        let (mut first, second, mut former) =
            (render("bob", "1111111111"), render("bob", "2222222222"), render("ann", "0000000000"));
        former.as_object_mut().unwrap().remove("sum");
        let mut expected = render("bob", "0000000000");
        for object in [&mut former, &mut expected] {
            object["edited"] = STANDARD.encode("me:by-hand").into();
        }
        first["edited"] = STANDARD.encode("other:1111111111").into();
        let mut renderings = [Renderings { first: &mut first, second: &second, former: vec![former] }];
        restore_generated_values(&mut renderings, Timestamp::UNIX_EPOCH, |_, _| false);
        assert_eq!(first, expected);
    }

    #[test]
    fn a_renewed_certificate_leaves_the_passwords_next_to_it() {
        let secret = |tls: &str, password: &str| json!({ "crt": format!("-----BEGIN CERTIFICATE-----\nc{tls}"), "key": format!("-----BEGIN KEY-----\nk{tls}"), "password": password });
        assert_eq!(restore(&secret("NEW", "NEW"), &secret("OLD", "OLD")), secret("NEW", "OLD"));
    }

    #[test]
    fn a_password_in_a_file_stays_with_its_account() {
        let restored = restore(
            &json!({ "users": "alice password=aNEW\nbob password=bNEW" }),
            &json!({ "users": "bob password=bOLD" }),
        );
        assert_eq!(restored["users"], "alice password=aNEW\nbob password=bOLD");
    }
}
