// Package migration builds the arguments of libvirt's migration call, and finds the route for a migration's data by
// experiment. Begin at [Params] and [FindRoute].
package migration
