// Package maintain plans what keeps a fleet in shape although it matches its spec: a rebalance, and the waves of a
// roll. Both try moves on the future fleet, take them back, and hand the chosen ones to a relocate.Mover. Begin at
// [Run].
package maintain
