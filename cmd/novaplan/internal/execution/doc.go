// Package execution carries out an approved plan, for both apply and watch. Submit sends the plan and follows its
// events, an Interrupter handles Ctrl-C meanwhile, and the Outcome prints a summary.
package execution
