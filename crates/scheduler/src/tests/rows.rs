//! Rows rest while they only wait, and lose nothing by it.

use std::borrow::Cow;

use rollcall_model::{Extra, Outcome};

use super::*;
use crate::{
    plan::Grid,
    row::{FlightId, Row},
    rows::Rows,
};

#[tokio::test(start_paused = true)]
async fn a_row_rests_unless_something_would_be_lost() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace([registration(1, Schedule { jitter: 0.2, ..schedule(TEN) })]).await;
    let check = rig.check_table.checks().remove(0);
    let schedule = &check.definition.schedule;
    let grid = Grid::new(check.stable_hash(), schedule, &Anchor::read()).through(77);
    let mut waiting = Row::new(&grid, grid.next_from(0));
    waiting.check = Some(Arc::clone(&check));
    waiting.machine.observe(&check.definition.thresholds, Outcome::Success);
    let mut indebted = waiting.clone();
    indebted.pacing.tripped(0, schedule).unwrap();
    let rests = |row: Row| {
        let (mut rows, before) = (Rows::default(), format!("{row:?}"));
        let index = rows.add(row);
        rows.rest(index, 0);
        let rests = matches!(rows.get(index), Cow::Owned(_));
        assert_eq!(rows.find(&check.key()), Some(index));
        assert_eq!(format!("{:?}", rows.wake(index)), before);
        rests
    };
    assert!(!rests(indebted));
    assert!(!rests(Row { due: waiting.due + 1, ..waiting.clone() }));
    assert!(!rests(Row { flight: Some(FlightId::MIN), ..waiting.clone() }));
    assert!(!rests(Row { extra: Some((5, Extra::Confirm)), ..waiting.clone() }));
    assert!(rests(waiting));
}
