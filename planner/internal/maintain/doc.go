// Package maintain plans the maintenance of a fleet that matches its spec: a rebalance, and the waves of a roll. Both
// try moves on the future fleet, take them back, and hand the chosen ones to a relocate.Mover. Begin at [Run].
package maintain
