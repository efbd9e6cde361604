// Package driftcontrol is the drift controller. While this process leads, it observes the hosts continuously, reports
// where they differ from the record, and repairs the differences that the policy allows. It also schedules housekeeping
// and the decisions about a watched folder's specs. Start with [Run].
//
// # Observation
//
// One goroutine owns a schedule of hosts (observe.go). Workers observe one host each, and their results are merged into
// the last observation. A host's events are never trusted: they only bring its next observation forward (events.go).
//
// Each observation is compared with the record for that host alone, by package planner/drift, so its cost depends only
// on what is on the host (detect.go). A difference is confirmed once it was found twice, [Options.Confirm] apart.
// Decisions rest only on the drift controller's own observations. A difference that only a user's plan or housekeeping
// has observed is neither confirmed nor repaired.
//
// # Rounds
//
// Urgent changes are made in rounds, one at a time: an offer first, then repairs (round.go). Repairs wait only a few
// seconds for an offer, and then go on beside it. Chores always run beside the rounds, so that none waits for a
// deletion, a scan or a copy (chores.go): housekeeping, rebalancing, and sweeps, which remove stale definitions from
// the hosts on which they were just seen (sweep.go).
//
// A repair round plans for the whole fleet (repair.go). It therefore runs only when a difference has appeared,
// disappeared or been confirmed, when a pool has become usable or unusable, when operations have ended, or when
// postponed work is due. The pause after it is ten times as long as its planning took, without the waits for hosts, and
// at most a minute.
//
// Changes that the policy doesn't allow, or not yet, are excluded through the planner's options Leave and Hold. The
// rest is judged and approved like a user's plan, after another observation of the hosts concerned. The number of
// earlier tries of a repair is read from the operations in the record.
//
// The first plan of a round has no holds, and gives the gaps: what is neither reached nor under way of the spec in
// force. While there are any, a round runs at least once in [Options.Interval].
//
// # Offers
//
// A [SpecQueue] holds the newest [Offer] of a watched folder. If deciding about it fails, it is retried with a growing
// backoff while the other rounds continue. The queue keeps the offer after a decision, and has it judged again when the
// gaps change. A refused one is also judged once in each interval.
//
// # Tests
//
// Scenarios that need a whole controller are tested in package reconcile, in drift_*_test.go and offer*_test.go.
package driftcontrol
