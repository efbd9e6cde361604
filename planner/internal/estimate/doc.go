// Package estimate guesses how many bytes a plan copies and how long it takes. The figures are shown to the user and
// decide nothing.
package estimate
