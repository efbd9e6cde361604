// Package apistack carries out the requests of OpenStack and EC2 clients in the stacks that the API owns. Begin at
// [Run].
//
// A request only commits an object with a state.Change. This package plans for all such objects of a stack at once, and
// approves the plan: the client's request was the approval. Every other instance is on hold meanwhile, so a request
// never sets off work that it didn't ask for, and the plan's options say what it is about. The servers whose rules name
// a security group follow its members in a plan of their own (members.go).
//
// A change is settled when a plan has nothing more to do for it. It fails when an operation fails or the plan refuses
// it, and the record then takes it back. It waits, with a growing delay, while its host can't be read.
package apistack
