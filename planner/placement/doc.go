// Package placement chooses hosts. Filters remove the hosts that cannot take an instance, weighers rank the rest, and
// every rejection comes with its reason. Each filter and weigher has its own file, as in Nova.
//
// There are two ways to the same answer. [Scheduler.Best] and [Scheduler.Explain] evaluate every host, and define the
// result. [Index.Pick] finds only the best host, for many requests in a row: requests of one class (same flavor, image,
// zone, ...) share their results, and only hosts that changed are evaluated again. A property test checks that both
// agree.
//
// # Which filters and weighers are in force
//
// A scheduler block names filters or a preset. `preset = "nova"` is Nova's classic set: retry, availability_zone, ram,
// disk, core, compute, compute_capabilities and image_properties, with the ram weigher alone. Without a preset, all
// filters and weighers are in force, each weigher with Nova's multiplier.
//
// The constraints in an instance's own block (host, pool, network, group, same_host, different_host) and the filters
// that prevent overcommitment (compute, ram, disk, core) apply even if a list leaves them out. The record checks them
// again when an operation starts, so a plan that ignored them could never finish.
//
// The filters and weighers that a spec defines, and its external scheduler, follow the built-in ones; see own.go.
package placement
