package cli

import (
	"io/fs"
	"os"
	"reflect"
	"time"
)

// coarsestTimes is the longest time within which a file system may give two writes the same time.
const coarsestTimes = 2 * time.Second

// FromFile returns read(path). A command asks several times where its folder belongs, so the result is kept, one for
// each type, until the file changes.
func FromFile[T any](c *Context, path string, read func(path string) T) T {
	type key struct {
		of   reflect.Type
		path string
	}
	type result struct {
		info  fs.FileInfo
		value T
	}
	info, err := os.Stat(path)
	if c.Read == nil || err != nil || !info.Mode().IsRegular() || time.Since(info.ModTime()) < coarsestTimes {
		return read(path)
	}
	k := key{reflect.TypeFor[T](), path}
	kept, _ := c.Read.Load(k)
	was, ok := kept.(result)
	if !ok || !os.SameFile(was.info, info) || was.info.Size() != info.Size() ||
		!was.info.ModTime().Equal(info.ModTime()) {
		was = result{info, read(path)}
		c.Read.Store(k, was)
	}
	return was.value
}
