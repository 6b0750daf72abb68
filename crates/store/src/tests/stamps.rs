//! When a row counts as modified.

use crate::{
    Store, WriteError,
    row::{Check, Service, ServiceShape, Stamp},
};

/// An instance, `1`, with this tag and port.
fn service(tag: &str, port: u16) -> Service {
    let shape = ServiceShape {
        node: "n".into(),
        name: "web".into(),
        tags: [tag.into()].into(),
        ..ServiceShape::default()
    };
    Service { id: "1".into(), port, shape: shape.into(), ..Service::default() }
}

#[tokio::test]
async fn a_check_is_modified_with_the_tags_it_is_shown_with() {
    let store = Store::in_memory();
    let put = async |service: Service| {
        let written = store.write(|tx| {
            tx.put(service);
            Ok::<_, WriteError>(())
        });
        written.await.unwrap();
        store.read().check("n", "up").map(|check| check.stamp)
    };
    assert_eq!(put(service("a", 80)).await, None);
    let written = store.write(|tx| {
        let check = Check { id: "up".into(), service: "1".into(), ..Check::default() };
        tx.put(check.on(&"n".into()));
        Ok::<_, WriteError>(())
    });
    written.await.unwrap();
    assert_eq!(put(service("a", 81)).await, Some(Stamp { create: 2, modify: 2 }));
    assert_eq!(put(service("b", 81)).await, Some(Stamp { create: 2, modify: 4 }));
    assert_eq!(put(service("b", 81)).await, Some(Stamp { create: 2, modify: 4 }));
}
