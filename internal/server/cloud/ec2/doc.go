// Package ec2 speaks EC2's query protocol below /ec2/: signed forms in, XML out. It only translates; package cloud
// does the work. Begin at [Frontend.Serve], and at the table in actions.go, which lists each action with its
// parameters.
//
// An account is a project, an instance type a flavor, a subnet a network. EC2's ids are the beginnings of the UUIDs
// that OpenStack's clients see.
package ec2
