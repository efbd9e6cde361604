// Package expr checks and evaluates the expressions of filters and weighers that a spec defines. Begin at [Compile].
//
// The language compiles an expression to report mistakes, and the planner compiles it again to run it, so both agree on
// what is valid. It is a small part of HCL with an evaluator of its own, because it runs in the server for many hosts:
// it counts its steps, gives the same result on every processor, and knows which facts it reads, so that requests and
// hosts that agree in those can share a result.
//
// A value is nil, a bool, a float64, a string, an []any or a map[string]any.
package expr
