// Package replica is the phase that decides where the replicas of local disks lie. Begin at [Place].
package replica
