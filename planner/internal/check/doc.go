// Package check evaluates the check blocks of a proposed spec against the finished plan. Begin at Run; outcome.go has
// the facts that a check reads.
package check
