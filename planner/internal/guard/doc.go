// Package guard holds the preconditions that several phases check, each with the error that explains it. A function
// named Refuse... adds the error and returns true if the action must not happen. One named Check... returns true if it
// may. One named Report... adds its message unconditionally.
package guard
