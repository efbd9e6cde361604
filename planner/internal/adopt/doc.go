// Package adopt plans the adoption of guests that novaplan didn't make.
//
// An adoption only records and stamps, so a block must describe its guest as it is. Anything else is an error that
// says what to write, and can be changed by the next apply. A guest that isn't found is never replaced by a new one.
package adopt
