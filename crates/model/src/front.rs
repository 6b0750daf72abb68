//! Defines a released struct as the front of one of the crate's own.
//!
//! The own struct may grow. Its front has only the released fields: it leaves later ones out, and gives
//! them their defaults on the way back.

/// `struct Front { fields } from Own: traits`. A field whose type is a front too names its conversion.
/// The traits are among `Into`, `Default`, `Deserialize` (with the schema) and `Serde` (both directions,
/// without a schema), all by way of `Own`.
#[macro_export]
macro_rules! front {
    (
        $(#[$meta:meta])*
        pub struct $name:ident { $($vis:vis $field:ident: $type:ty $(= $convert:ident)?,)+ }
        from $own:ident: $($trait:ident),*
    ) => {
        $(#[$meta])*
        pub struct $name { $($vis $field: $type,)+ }

        #[doc(hidden)]
        impl From<$own> for $name {
            fn from(own: $own) -> Self {
                Self { $($field: $($crate::front::$convert)?(own.$field),)+ }
            }
        }

        $crate::front!(@each [$($trait)*] $name $own { $($field $($convert)?,)+ });
    };
    (@each [$($trait:ident)*] $name:ident $own:ident $fields:tt) => {
        $($crate::front!(@$trait $name $own $fields);)*
    };
    (@Into $name:ident $own:ident { $($field:ident $($convert:ident)?,)+ }) => {
        #[doc(hidden)]
        impl From<$name> for $own {
            #[allow(clippy::needless_update, reason = "it is for the fields to come")]
            fn from(front: $name) -> Self {
                Self { $($field: $($crate::front::$convert)?(front.$field),)+ ..Self::default() }
            }
        }
    };
    (@Default $name:ident $own:ident $fields:tt) => {
        impl Default for $name {
            fn default() -> Self {
                $own::default().into()
            }
        }
    };
    (@Serde $name:ident $own:ident $fields:tt) => {
        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <$own as serde::Deserialize>::deserialize(deserializer).map(Self::from)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serde::Serialize::serialize(&$own::from(self.clone()), serializer)
            }
        }
    };
    (@Deserialize $name:ident $own:ident $fields:tt) => {
        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <$own as serde::Deserialize>::deserialize(deserializer).map(Self::from)
            }
        }

        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                <$own as schemars::JsonSchema>::schema_name()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                <$own as schemars::JsonSchema>::json_schema(generator)
            }
        }
    };
}

pub fn one<A: Into<B>, B>(value: A) -> B {
    value.into()
}

pub fn option<A: Into<B>, B>(value: Option<A>) -> Option<B> {
    value.map(A::into)
}

pub fn boxed<A: Into<B>, B>(value: Option<Box<A>>) -> Option<Box<B>> {
    value.map(|value| Box::new((*value).into()))
}

pub fn list<A: Into<B>, B>(values: Vec<A>) -> Vec<B> {
    values.into_iter().map(A::into).collect()
}
