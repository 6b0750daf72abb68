//! Checks are packed beside their instances, and read back as they were written.

use std::collections::BTreeMap;

use proptest::{collection::vec, prelude::*, sample::select};

use crate::{
    Key, Row, Tables, Tally,
    row::{Check, CheckShape, Health, Origin, Service, ServiceShape},
    tables::Trace,
};

const ID: &str = "[abc]";
const ADDRESS: &str = r"(10\.0\.0\.[12])?";
const TEXT: &str = r"([abc]|10\.0\.0\.[12]|8[01]|:){0,5}";

fn any_row() -> impl Strategy<Value = Row> {
    let origin = || select(&[Origin::Agent, Origin::Catalog][..]);
    let instance = (ID, "[xy]", ADDRESS, 80_u16..82, origin());
    let instance = instance.prop_map(|(id, name, address, port, origin)| {
        let shape = ServiceShape { name: name.into(), origin, ..ServiceShape::default() }.into();
        Service { id: id.into(), address: address.into(), port, shape, ..Service::default() }.into()
    });
    let check = ("(service:)?[abc](:8[01])?", "[abc]?", TEXT, TEXT, -9_i64..1 << 46);
    let shape = (origin(), 0..2_u32).prop_map(|(origin, deregister_after)| {
        CheckShape { deregister_after, origin, ..CheckShape::default() }.into()
    });
    let check = (check, select(&[Health::Passing, Health::Critical][..]), shape);
    let check = check.prop_map(|((id, service, output, definition, since), status, shape)| {
        let [id, service, output, definition] = [id, service, output, definition].map(Into::into);
        Check { id, service, status, since, output, definition, shape, ..Check::default() }.into()
    });
    prop_oneof![instance, check]
}

proptest! {
    #[test]
    fn the_tables_hold_what_a_map_holds(steps in vec((any_row(), prop::bool::weighted(0.8)), 0..40)) {
        let (mut tables, mut map) = (Tables::default(), BTreeMap::<Key, Option<Row>>::new());
        for (row, is_put) in steps {
            let (key, row) = (row.key(), is_put.then_some(row));
            tables.apply(1, &key, row.clone(), &mut Trace::default());
            map.insert(key, row);
            for (key, row) in &map {
                prop_assert_eq!(&tables.row(key), row);
            }
        }
        let mut all: Vec<_> = tables.all().collect();
        all.sort_by_key(Row::key);
        prop_assert_eq!(all.len(), tables.count().checks + tables.services().count());
        prop_assert_eq!(all, map.into_values().flatten().collect::<Vec<_>>());
        prop_assert!(tables.services().is_sorted_by_key(|row| (&row.name, &row.id)));
        let origins = tables.services().map(|row| row.origin);
        let origins = origins.chain(tables.each_check().map(|row| row.origin));
        let critical = tables.each_check().filter(|row| row.status == Health::Critical);
        prop_assert_eq!(tables.tally(""), Tally {
            catalog: origins.filter(|origin| !origin.is_local()).count(),
            expiring: critical.filter(|row| row.deregister_after > 0).count(),
        });
        for instance in tables.each_checked_on("") {
            prop_assert!(instance.checks().is_sorted_by_key(crate::CheckRef::id));
        }
    }
}
