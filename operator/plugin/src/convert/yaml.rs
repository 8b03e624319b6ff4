//! Reads and writes YAML so that it means the same as for `kubectl`.

use anyhow::{Context, anyhow, bail};
use serde::Deserialize;
use serde_json::{Map, Value};
use serde_yaml::Value as Yaml;

/// The documents of a text in YAML or JSON.
pub(super) fn read(text: &str) -> anyhow::Result<Vec<Value>> {
    let json = serde_json::Deserializer::from_str(text).into_iter();
    let documents = json.collect::<Result<Vec<Yaml>, _>>().or_else(|_| {
        let documents = serde_yaml::Deserializer::from_str(text);
        documents.map(Yaml::deserialize).collect()
    });
    documents?.into_iter().map(to_json).collect()
}

/// Adds the invisible character that may have caused an error: the nearest one to its place.
pub(super) fn explain(error: anyhow::Error, text: &str) -> anyhow::Error {
    let place = error.downcast_ref().and_then(serde_yaml::Error::location);
    let place = place.map(|it| it.line());
    let causes = text.lines().zip(1_usize..).filter_map(|(line, number)| {
        // The parser itself fails at a tab that does harm.
        let cause = if place.is_some() && line.trim_start_matches([' ', '-']).starts_with('\t') {
            "is indented with a tab".to_owned()
        } else {
            let code = u32::from(line.chars().find(|it| is_false_space(*it))?);
            format!("has a no-break space or a similar character (U+{code:04X})")
        };
        Some((number, cause))
    });
    match causes.min_by_key(|(number, _)| number.abs_diff(place.unwrap_or(0))) {
        Some((number, cause)) => anyhow!("{error:#}. Line {number} {cause}: use plain spaces"),
        None => error,
    }
}

/// Whether a character looks like a space or like nothing, but is a letter for YAML.
fn is_false_space(character: char) -> bool {
    (character.is_whitespace() && !character.is_ascii())
        || matches!(character, '\u{200b}' | '\u{2060}')
}

fn to_json(yaml: Yaml) -> anyhow::Result<Value> {
    Ok(match yaml {
        Yaml::Number(number) => match number.as_f64() {
            // Helm writes 10485760 as 1.048576e+07.
            Some(it) if number.is_f64() && it.fract() == 0.0 && it.abs() < 1e18 => {
                (it as i64).into()
            }
            Some(it) if !it.is_finite() => number.to_string().into(),
            _ => serde_json::to_value(number)?,
        },
        Yaml::Sequence(items) => items.into_iter().map(to_json).collect::<Result<_, _>>()?,
        Yaml::Mapping(entries) => to_object(entries)?.into(),
        Yaml::Tagged(tagged) => to_json(tagged.value)?,
        scalar => serde_json::to_value(scalar)?,
    })
}

/// Resolves the merge key `<<`, also in maps that are merged themselves.
fn to_object(entries: serde_yaml::Mapping) -> anyhow::Result<Map<String, Value>> {
    let mut object = Map::new();
    for (key, value) in entries {
        let key = match to_json(key)? {
            Value::String(key) if key.trim_matches(is_false_space) != key => {
                bail!("the key {key:?} has an invisible character")
            }
            Value::String(key) => key,
            Value::Object(_) => bail!("a key is a map: render templates such as {{{{ … }}}} first"),
            other => other.to_string(),
        };
        object.insert(key, to_json(value)?);
    }
    let merged = match object.remove("<<") {
        Some(Value::Array(maps)) => maps,
        map => Vec::from_iter(map),
    };
    for map in &merged {
        for (key, value) in map
            .as_object()
            .context("<< needs a map or a list of maps")?
        {
            object.entry(key).or_insert_with(|| value.clone());
        }
    }
    Ok(object)
}

/// The documents in block style. The library writes YAML 1.2, in which `no` and `1_000` need no
/// quotes. `kubectl` would read them as a boolean and a number.
pub(super) fn write(documents: &[Value]) -> String {
    let documents = documents.iter().map(|it| lines(it).join("\n") + "\n");
    documents.collect::<Vec<_>>().join("---\n")
}

fn lines(value: &Value) -> Vec<String> {
    let mut all = Vec::new();
    match value {
        Value::Object(entries) if is_block(value) => {
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_by_key(|(key, _)| *key != "name");
            for (key, value) in entries {
                if is_block(value) {
                    all.push(format!("{}:", scalar(key)));
                    all.extend(lines(value).iter().map(|line| format!("  {line}")));
                } else {
                    all.push(format!("{}: {}", scalar(key), lines(value).concat()));
                }
            }
        }
        Value::Array(items) if is_block(value) => {
            for (at, line) in items
                .iter()
                .flat_map(|it| lines(it).into_iter().enumerate())
            {
                all.push(format!("{} {line}", if at == 0 { '-' } else { ' ' }));
            }
        }
        Value::String(text) => all.push(scalar(text)),
        other => all.push(other.to_string()),
    }
    all
}

fn is_block(value: &Value) -> bool {
    value.as_object().is_some_and(|it| !it.is_empty()) || value.get(0).is_some()
}

fn scalar(text: &str) -> String {
    const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it))
        && !KEYWORDS.contains(&text.to_lowercase().as_str());
    if is_plain {
        return text.to_owned();
    }
    let escape = |it: char| match it {
        '"' | '\\' | '\n' | '\t' => it.escape_default().to_string(),
        _ if it == ' ' || it.is_ascii_graphic() || it.is_alphanumeric() => it.to_string(),
        _ => format!("\\U{:08x}", u32::from(it)),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}
