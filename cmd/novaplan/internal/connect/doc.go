// Package connect gives a command a Session with the controller of a record. That controller runs in a server, in
// another command on this machine, or in this process; all three serve the same API.
//
// Locate or LocateSpec finds the record. OpenReader, OpenWriter and OpenShared connect to it. WithServer is for
// commands that only a server can answer. StartPreload and OpenPreloaded read the record while the spec is evaluated.
package connect
