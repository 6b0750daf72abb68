//! The lookup tables agree with the rows, whatever has been written or rolled back.

use arcstr::ArcStr;
use proptest::prelude::*;

use rollcall_model::clock::Anchor;

use crate::{
    Key, Tables, Topic, Tx,
    row::{Check, Health, Node, Service, ServiceShape, Session},
};

const NODES: [&str; 2] = ["a", "B"];
const WORDS: [&str; 3] = ["", "x", "Y"];
const CHECKS: [&str; 3] = ["c0", "c1", "c2"];

/// What to do, on which node, and two choices among three.
type Step = (u8, usize, usize, usize);

fn apply(tx: &mut Tx<'_>, step: Step) {
    let (verb, node, one, other) = step;
    let (node, check) = (ArcStr::from(NODES[node]), ArcStr::from(CHECKS[one]));
    match verb {
        0 | 1 => drop(tx.put(Node { name: node, id: WORDS[one].into(), ..Node::default() })),
        2 | 3 if one > 0 && other > 0 => {
            let shape = ServiceShape { node, name: WORDS[other].into(), ..Default::default() };
            tx.put(Service { id: WORDS[one].into(), shape: shape.into(), ..Service::default() });
        }
        4..=6 => {
            let service = tx.instance(&node, WORDS[other]).map(|row| row.id.clone());
            let status = [Health::Passing, Health::Critical, Health::Other][usize::from(verb - 4)];
            let service = service.unwrap_or_default();
            tx.put(Check { id: check, service, status, ..Check::default() }.on(&node));
        }
        7 | 8 => {
            let (id, checks) =
                (other.to_string().into(), Vec::from_iter((verb == 7).then_some(check)));
            if tx.session(&other.to_string()).is_none() {
                drop(tx.create_session(Session { id, node, checks, ..Session::default() }));
            }
        }
        9 => drop(tx.delete(Key::Node(node))),
        10 => drop(tx.delete(Key::Service(node, WORDS[one].into()))),
        _ => drop(tx.delete(Key::Check(node, check))),
    }
}

fn compare(tables: &mut Tables) {
    for id in WORDS {
        let scanned = tables.nodes().find(|node| !id.is_empty() && node.id == id);
        assert_eq!(tables.node_by_id(&id.to_uppercase()), scanned);
    }
    for session in tables.sessions() {
        assert!(tables.node(&session.node).is_some());
        let status = |id| tables.check(&session.node, id).unwrap().status;
        assert!(session.all_checks().all(|id| status(id) != Health::Critical));
    }
    for node in NODES {
        let failing = tables.node_checks(node).filter(|check| check.status != Health::Passing);
        assert_eq!(tables.failing_node_checks(node), failing.count());
        let scanned = tables.sessions().filter(|session| session.node == node);
        assert!(tables.sessions_bound_to(node, &ArcStr::new()).eq(scanned));

        // Checks of the node move the indexes of exactly the services on it.
        let mut tx = Tx::new(tables, Anchor::read());
        for id in ["new", "newer"] {
            tx.put(Check { id: id.into(), ..Check::default() }.on(&node.into()));
        }
        for name in ["x", "y"] {
            let has_moved = tx.index_of(&[Topic::Service(name.into())]) == tx.next_index();
            let is_here = tx.service(name).any(|row| row.node == node);
            assert_eq!(has_moved, is_here, "{name} on {node}");
        }
        tx.abandon();
    }
}

proptest! {
    #[test]
    fn lookups_find_what_scans_find(
        transactions in prop::collection::vec(
            (prop::collection::vec((0_u8..12, 0_usize..2, 0_usize..3, 0_usize..3), 1..4), 0..5),
            1..30,
        ),
    ) {
        let mut tables = Tables::default();
        tables.index = 1;
        for (steps, fate) in transactions {
            let mut tx = Tx::new(&mut tables, Anchor::read());
            for step in steps {
                apply(&mut tx, step);
            }
            if fate == 0 { drop(tx.abandon()) } else { drop(tx.finish()) }
            compare(&mut tables);
        }
    }
}
