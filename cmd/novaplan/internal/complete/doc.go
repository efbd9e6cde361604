// Package complete offers the addresses of a folder's instances and hosts to shells.
//
// It only evaluates the folder. It opens no record and asks no server or host, so it is quick and never waits.
package complete
