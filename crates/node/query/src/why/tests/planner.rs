//! Tests that explanations agree with the planner, in random states.

use super::*;

/// A deterministic pseudorandom generator.
struct Random(u64);

impl Random {
    fn below(&mut self, most: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % most
    }
}

/// In many random states, exactly those elements are reported as about to be placed that the
/// planner places, and all others have an obstacle that the planner sees as well.
#[test]
fn explanations_agree_with_the_planner() {
    let mut random = Random(7);
    let mut placed = 0;
    let mut kept = 0;
    let mut passed = 0;
    for _ in 0..120 {
        let world = random_world(&mut random);
        let picks = world.plan(0).into_iter().flat_map(|place| place.picks);
        let mut plan: BTreeMap<u64, u64> = Default::default();
        for pick in picks {
            let count: u64 = proto::element_ranges(&pick.ordinals).map(|r| r.count() as u64).sum();
            *plan.entry(pick.run).or_default() += count;
        }
        for run in world.view.state.runs().ids() {
            let answers = world.why(&run.to_string());
            let of = world.view.state.run(run).unwrap();
            let now = plan.get(&run.0).copied().unwrap_or(0);
            let is_placed = |a: &&Why| a.reasons.iter().any(|reason| reason.code == BeingPlaced);
            let said: u64 = answers.iter().filter(is_placed).map(|a| a.count).sum();
            assert_eq!(said, now, "run {run}: {answers:#?}");
            placed += said;
            let waits = answers.iter().find(|a| a.state == Queued && !is_placed(a));
            let Some(waits) = waits else { continue };
            kept += 1;
            let spec = &of.spec.tasks[0];
            let has = |code| waits.reasons.iter().any(|reason| reason.code == code);
            let at_limit = of.tasks[0].parallel_left(spec.indices().parallel_max()) <= now;
            assert_eq!(has(ArrayLimit), at_limit, "run {run}: {waits:#?}");
            let free = world.view.state.nodes().iter().any(|(id, node)| {
                world.view.is_ready(*id) && node.capacity.has_room(node.allocated, spec.resources)
            });
            // If no other reason is given, some node has enough resources, and another task gets
            // them.
            let elsewhere = has(Behind) || has(KeptFree) || has(Next) || has(ArrayLimit);
            assert!(!free || elsewhere, "run {run}: {waits:#?}");
            // For each full node exactly its prefetched elements are listed.
            let full = |(id, node): &(&NodeId, &Arc<state_machine::Node>)| {
                let ever = node.capacity.has_room(Resources::default(), spec.resources);
                world.view.is_ready(**id) && ever && node.prefetched > 0 && !free
            };
            let expected = world.view.state.nodes().iter().filter(full).map(|(id, node)| {
                let prefetched = node.assigned.values().filter(|at| at.prefetched).map(|at| at.run);
                (world.view.node_name(*id), prefetched.collect::<BTreeSet<_>>())
            });
            let expected: BTreeMap<_, _> = expected.collect();
            let actual = waits
                .reasons
                .iter()
                .filter(|reason| reason.code == Behind && !reason.node.is_empty());
            let actual: BTreeMap<_, BTreeSet<_>> = actual
                .map(|reason| (reason.node.clone(), reason.holders.iter().map(|h| h.run).collect()))
                .collect();
            assert!(actual.keys().eq(expected.keys()), "run {run}: {expected:?} {waits:#?}");
            for (actual, all) in actual.values().zip(expected.values()) {
                let most = all.len().min(3);
                assert!(
                    actual.len() == most && actual.is_subset(all),
                    "run {run}: {all:?} {waits:#?}"
                );
            }
            passed += u64::from(!expected.is_empty());
            // Urgent elements are prefetched if elements of lower priority are queued behind them.
            assert!(now == 0 || free || spec.priority > 50, "run {run}: {waits:#?}");
        }
    }
    let counts = (placed, kept, passed);
    assert!(placed > 100 && kept > 100 && passed > 20, "worth looking at: {counts:?}");
}

/// A few nodes, some of them not ready, and runs of which some are placed.
fn random_world(random: &mut Random) -> World {
    let nodes: Vec<u64> = (0..1 + random.below(3)).map(|_| 1 + random.below(6)).collect();
    let mut world = World::new(&nodes);
    for _ in 0..2 + random.below(12) {
        match random.below(6) {
            0 => world.place_with(random.below(3)),
            1 => world.conditions.now_ms += random.below(30_000),
            2 => {
                let node = random.below(nodes.len() as u64);
                let ready = random.below(3) > 0;
                world.ready(node as u8, ready);
            }
            _ => {
                let last = 1 + random.below(8) as u32;
                let cpus = 1 + random.below(7);
                let most = random.below(4) as u32;
                let priority = 50 + random.below(2) as u32;
                world.submit(TaskSpec { priority, ..array(cpus * 1_000, last, most) });
            }
        }
    }
    world
}
