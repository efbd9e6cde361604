// Package planopts validates the options of a plan request: targets, exclusions and one-off actions. Begin at Parse.
package planopts
