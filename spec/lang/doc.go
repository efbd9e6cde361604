// Package lang implements novaplan's language. It evaluates a folder of *.np.hcl or *.np.json files to a spec.Spec and
// reports all mistakes in one run. Begin with [Load].
//
// Loading has four stages. First the files are scanned against the limits (scan.go), because the HCL parser recurses
// and can't be interrupted. Then they are parsed, and their top-level blocks are collected (collect.go); after a syntax
// error, syntax.go looks for a common mistake. Next the blocks are evaluated on demand, in dependency order
// (eval_folder.go, eval.go). An attribute is evaluated once per block, or once per element if it refers to count or
// each (table.go). Finally the rules that span blocks are checked (check_folder.go).
//
// Each kind of block is described by a table of attributes (kind_*.go). The tables also drive suggestions, the JSON
// syntax, editors (describe.go) and the reference in docs/reference/language.md. To add an attribute, add a field to
// the type in package spec and a row to its table, using a constructor from fields.go. Then run this package's tests
// with -update to regenerate the reference. CONTRIBUTING.md lists the further steps for an attribute of instances.
//
// A reference to a block evaluates to an object that carries the block's address (objects.go), so references can be
// indexed dynamically and passed through locals. Attributes that only name a block, such as depends_on and those of
// moved, are read as addresses and never evaluated.
//
// A module block gets an evaluator for each of its elements (module.go). Checks are translated for the planner
// (kind_check.go).
//
// [Check] applies the same tables and rules to a spec that arrives evaluated (replay.go).
//
// A folder can refer to the blocks that other stacks share (catalog.go). One that uses another stack's hosts is a
// tenant, and its addresses get a prefix (tenant.go).
package lang
