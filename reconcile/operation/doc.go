// Package operation executes approved operations on hosts. Each action is a sequence of small idempotent steps, in a
// file of its own. Start with [Steps], which lists all sequences, and [Runner.Run], which executes one.
//
// A [Step] can check whether its effect is already present, produce the effect, and undo it. The runner always starts
// at the first step, however far an earlier run got, so recovery after a crash is the same code as a normal run. Facts
// that later steps need after a crash are first committed to the record, under the operation's epoch.
//
// Three rules hold in every sequence:
//
//   - A call whose answer was lost may still take effect. Read the host before doing anything else. If the host can't
//     be read, park the operation instead of drawing conclusions from a timeout.
//   - No step changes a domain without reading its stamp, or a host without reading its claim.
//   - No step destroys the only good copy of a disk.
//
// DESIGN.md explains how files are named so that late calls can't harm them, and how labels describe them.
package operation
