//! Links Protobuf files by the names of their types. An `import` is never opened.
//!
//! The recursion follows nested messages, whose depth `protox_parse` and `prost` limit.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use prost::Message as _;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    MessageOptions, field_descriptor_proto::Label,
};

use super::{Field, Kind, Message, Types, imports};
use crate::error::{InvalidSchema, check_name, invalid};

struct File {
    descriptor: FileDescriptorProto,
    is_text: bool,
}

#[derive(Default)]
struct Linker<'a> {
    types: Types,
    /// The source of each message of `types`.
    sources: Vec<(&'a File, &'a DescriptorProto)>,
}

pub(crate) fn parse(text: &str, references: &[String]) -> Result<Types, InvalidSchema> {
    // A later definition replaces an earlier one, and the last file has the roots.
    let references = references.iter().rev().map(String::as_str);
    let texts = imports::FILES.into_iter().chain(references).chain([text]);
    let files = texts.map(read).collect::<Result<Vec<_>, _>>()?;
    let mut linker = Linker::default();
    for file in &files {
        let FileDescriptorProto {
            message_type,
            enum_type,
            ..
        } = &file.descriptor;
        let scope = format!(".{}", file.descriptor.package());
        let scope = scope.trim_end_matches('.');
        linker.types.roots = linker.declare(file, scope, message_type, enum_type)?;
    }
    let Linker { mut types, sources } = linker;
    for (index, (file, source)) in sources.into_iter().enumerate() {
        let scope = &types.messages[index].name;
        let fields = source.field.iter().map(|it| field(&types, file, scope, it));
        types.messages[index].fields = fields.collect::<Result<_, _>>()?;
    }
    Ok(types)
}

fn read(text: &str) -> Result<File, InvalidSchema> {
    let binary = BASE64.decode(text);
    let mut descriptor = match &binary {
        Ok(bytes) => FileDescriptorProto::decode(bytes.as_slice()).map_err(invalid)?,
        Err(_) => {
            protox_parse::parse("schema", text.trim_start_matches('\u{feff}')).map_err(|error| {
                if text.lines().any(|it| it.starts_with("edition")) {
                    return invalid("Protobuf editions are not supported");
                }
                invalid(error)
            })?
        }
    };
    descriptor.source_code_info = None;
    Ok(File {
        descriptor,
        is_text: binary.is_err(),
    })
}

impl<'a> Linker<'a> {
    /// Returns the messages of the scope that message indexes count.
    fn declare(
        &mut self,
        file: &'a File,
        scope: &str,
        messages: &'a [DescriptorProto],
        enums: &[EnumDescriptorProto],
    ) -> Result<Vec<usize>, InvalidSchema> {
        for source in enums {
            self.name(scope, source.name(), Kind::Enum(self.types.enums.len()))?;
            // The first of several aliases wins.
            let values = source.value.iter().rev();
            self.types.enums.push(
                values
                    .map(|it| (it.number(), it.name().to_owned()))
                    .collect(),
            );
        }
        let mut counted = Vec::new();
        for source in messages {
            let index = self.types.messages.len();
            let name = self.name(scope, source.name(), Kind::Message(index))?;
            self.types.messages.push(Message::default());
            self.sources.push((file, source));
            let options = source.options.as_ref();
            self.types.messages[index] = Message {
                nested: self.declare(file, &name, &source.nested_type, &source.enum_type)?,
                name,
                fields: Vec::new(),
                is_map_entry: options.is_some_and(is_map_entry),
            };
            // Confluent counts the messages that the text spells out, and `map<K, V>` is none.
            if !(file.is_text && options.is_some_and(MessageOptions::map_entry)) {
                counted.push(index);
            }
        }
        Ok(counted)
    }

    fn name(&mut self, scope: &str, name: &str, kind: Kind) -> Result<String, InvalidSchema> {
        let name = format!("{scope}.{name}");
        check_name(&name, self.types.messages.len() + self.types.enums.len())?;
        self.types.names.insert(name.clone(), kind);
        Ok(name)
    }
}

/// Confluent's registry prints the map of a descriptor as a message with `option map_entry`.
fn is_map_entry(options: &MessageOptions) -> bool {
    options.map_entry()
        || options.uninterpreted_option.iter().any(|option| {
            matches!(&option.name[..], [name] if name.name_part == "map_entry")
                && option.identifier_value() == "true"
        })
}

fn field(
    types: &Types,
    file: &File,
    scope: &str,
    source: &FieldDescriptorProto,
) -> Result<Field, InvalidSchema> {
    check_name(source.type_name(), 0)?;
    let kind = match source.type_name() {
        "" => Kind::Scalar(source.r#type()),
        name => resolve(types, scope, name).unwrap_or(Kind::Unknown),
    };
    let is_repeated = source.label() == Label::Repeated;
    let is_implicit = file.descriptor.syntax() == "proto3"
        && source.oneof_index.is_none()
        && matches!(kind, Kind::Scalar(_) | Kind::Enum(_));
    Ok(Field {
        name: source.name().to_owned(),
        number: source.number() as u64,
        kind,
        is_repeated,
        has_presence: !is_repeated && !is_implicit,
        oneof: source.oneof_index,
    })
}

/// Searches from the innermost scope outwards.
fn resolve(types: &Types, mut scope: &str, name: &str) -> Option<Kind> {
    if name.starts_with('.') {
        return types.names.get(name).copied();
    }
    loop {
        if let Some(kind) = types.names.get(&format!("{scope}.{name}")) {
            return Some(*kind);
        }
        scope = scope.rsplit_once('.')?.0;
    }
}
