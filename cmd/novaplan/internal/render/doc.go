// Package render formats API documents for display: plans, status, explanations and reports. Begin with Plan and
// Status.
//
// Text is ASCII and readable without colour. Identical rows are merged unless Options.Wide is set. The package neither
// decides nor fetches anything.
package render
