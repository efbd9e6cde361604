// Package inplace plans the changes to an existing instance that need no other host: power, rescue, rebuild, resize,
// shelving, NICs, security and settings, one file each. Begin at [Updater.Update], which lists the comparisons.
package inplace
