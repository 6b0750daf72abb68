//! What is written to the catalog. Two stores in memory stand for both sides; `tests/live` has etcd.

use serde_json::json;

use rollcall_agent::{ALIVE, rows};
use rollcall_model::clock;
use rollcall_outbound::etcd;
use rollcall_runtime::metrics;
use rollcall_store::{
    Store, Tx,
    row::{Check, CheckShape, Extras, Health, Origin, Service, ServiceShape},
};

use super::*;
use crate::{Config, Connection};

const NODE: ArcStr = arcstr::literal!("n");

async fn edit(store: &Store, change: impl FnOnce(&mut Tx<'_>) -> bool) {
    assert!(store.write(|tx| Ok::<_, WriteError>(change(tx))).await.unwrap());
}

async fn cluster() -> Cluster {
    let config = json!({ "etcd": { "endpoints": ["127.0.0.1:1"] } });
    let config: Config = serde_json::from_value(config).unwrap();
    let node = rows::own_node(&NODE, "id".into(), [10, 0, 0, 1].into());
    let (local, catalog) = (Arc::new(Store::in_memory()), Arc::new(Store::in_memory()));
    edit(&local, |tx| tx.put(node) && tx.put(rows::alive(&NODE, clock::now()))).await;
    let client = etcd::Client::new(&config.etcd).unwrap();
    let connection = Connection { config: Arc::new(config), client, catalog };
    Cluster::new(connection, &local, &NODE, ([10, 0, 0, 1], 1).into(), &metrics::Daemon::new())
}

fn service(id: &str, origin: Origin) -> Service {
    let shape = ServiceShape { node: NODE, name: "web".into(), origin, ..ServiceShape::default() };
    Service { id: id.into(), shape: shape.into(), ..Service::default() }
}

fn check(id: &str, status: Health, output: &str) -> Check {
    Check {
        id: format!("service:{id}").into(),
        service: id.into(),
        status,
        output: output.into(),
        definition: r#"{"Header":"secret"}"#.into(),
        shape: CheckShape { node: NODE, origin: Origin::Agent, ..CheckShape::default() }.into(),
        ..Check::default()
    }
}

async fn register(store: &Store, id: &str) {
    let (service, check) = (service(id, Origin::Agent), check(id, Health::Passing, ""));
    edit(store, |tx| tx.put(service) && tx.put(check)).await;
}

/// Returns the number of transactions.
async fn step(syncer: &mut Syncer<'_>, with_outputs: bool) -> u64 {
    let before = syncer.cluster.catalog.read().index();
    while syncer.mark_next().now_or_never().is_some() {}
    syncer.step(&Fence::default(), with_outputs).await.unwrap();
    syncer.cluster.catalog.read().index() - before
}

fn ids(store: &Store) -> Vec<String> {
    store.read().instances_on(&NODE).map(|row| row.id.to_string()).collect()
}

#[tokio::test]
async fn the_catalog_gets_the_agents_rows_without_definitions_and_keeps_those_of_others() {
    let cluster = cluster().await;
    let Cluster { local, catalog, .. } = &cluster;
    register(local, "own").await;
    let node = rows::own_node(&NODE, "old".into(), [10, 0, 0, 9].into());
    edit(catalog, |tx| tx.put(node) && tx.put(service("foreign", Origin::Catalog))).await;
    register(catalog, "gone").await;

    let mut syncer = Syncer::new(&cluster);
    assert_eq!(step(&mut syncer, true).await, 1);
    assert_eq!(ids(catalog), ["foreign", "own"]);
    assert_eq!(catalog.read().check(&NODE, "service:own").unwrap().definition, "");
    assert_eq!(catalog.read().node(&NODE).unwrap().address, "10.0.0.1");
    assert_eq!(step(&mut syncer, true).await, 0);

    edit(catalog, |tx| tx.delete(Key::Node(NODE))).await;
    step(&mut syncer, false).await;
    assert_eq!(ids(catalog), ["own"]);
    assert_eq!(catalog.read().check(&NODE, ALIVE).unwrap().status, Health::Passing);
}

#[tokio::test]
async fn only_the_latest_status_is_written_and_outputs_wait_for_their_turn() {
    let cluster = cluster().await;
    let Cluster { local, catalog, .. } = &cluster;
    let mut syncer = Syncer::new(&cluster);
    for n in 0..100 {
        register(local, &n.to_string()).await;
    }
    assert_eq!(step(&mut syncer, false).await, 2);
    for status in [Health::Critical, Health::Warning, Health::Passing] {
        edit(local, |tx| tx.put(check("7", status, ""))).await;
    }
    assert_eq!(step(&mut syncer, true).await, 0);

    for n in 0..100 {
        edit(local, |tx| tx.put(check(&n.to_string(), Health::Passing, "new"))).await;
    }
    let updated = || catalog.read().each_check().filter(|row| row.output() == "new").count();
    assert_eq!(step(&mut syncer, false).await, 0);
    assert_eq!((step(&mut syncer, true).await, updated()), (1, BATCH));
    assert_eq!((step(&mut syncer, true).await, updated()), (1, 100));

    edit(local, |tx| tx.put(check("7", Health::Critical, "new"))).await;
    assert_eq!(step(&mut syncer, false).await, 1);
}

#[tokio::test]
async fn with_tag_override_the_later_tags_win_on_both_sides() {
    let cluster = cluster().await;
    let Cluster { local, catalog, .. } = &cluster;
    let tagged = |tag: &str| {
        let mut row = service("a", Origin::Agent);
        let shape = Arc::make_mut(&mut row.shape);
        shape.tags = Arc::new([ArcStr::from(tag)]);
        shape.extras = Some(Box::new(Extras { enable_tag_override: true, ..Extras::default() }));
        row
    };
    let mut syncer = Syncer::new(&cluster);
    for (store, tag) in [(local, "1"), (catalog, "2"), (catalog, "3"), (local, "4")] {
        edit(store, |tx| tx.put(tagged(tag))).await;
        step(&mut syncer, false).await;
        for side in [local, catalog] {
            assert_eq!(side.read().instance(&NODE, "a").unwrap().tags[0], tag);
        }
    }
}

#[test]
fn long_outputs_are_cut_to_fit_into_a_request() {
    let checks = vec![check("a", Health::Passing, &"é".repeat(2000)); 999];
    let entry = Entry { checks, ..Entry::default() }.public();
    assert_eq!(entry.checks[998].output, "é".repeat(65));
}
