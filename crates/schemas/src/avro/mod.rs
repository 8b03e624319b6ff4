//! Avro: `parse` turns a writer's schema into [`Types`], and `decode` follows them through a
//! payload. There is no reader's schema, so defaults and aliases do not matter.

mod decode;
mod parse;

pub(crate) use parse::parse;

#[derive(Debug)]
pub(crate) struct Types {
    root: Type,
    /// Records, enums and fixed types.
    named: Vec<Type>,
}

#[derive(Debug)]
enum Type {
    Null,
    Boolean,
    /// `int` and `long` have one encoding.
    Integer,
    /// An integer that counts units of this many nanoseconds.
    Time(Clock, i64),
    Float,
    Double,
    String,
    /// `fixed` with its size, or `bytes`.
    Bytes(Option<i64>, Content),
    Enum(Vec<String>),
    Array(Box<Self>),
    Map(Box<Self>),
    /// No branch is a union.
    Union(Vec<Self>),
    Record(Vec<(String, Self)>),
    /// An index into [`Types::named`].
    Named(usize),
}

#[derive(Debug, Clone, Copy)]
enum Clock {
    Date,
    TimeOfDay,
    Utc,
    Local,
}

#[derive(Debug, Clone, Copy)]
enum Content {
    Opaque,
    Uuid,
    Decimal {
        scale: i32,
    },
    /// Each value has its own scale.
    BigDecimal,
}

const DAY_NANOS: i64 = 86_400_000_000_000;
