package listing

import (
	"path"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Lender reads lists into memory that it uses again. The zero value is ready for use by several goroutines.
type Lender[T any] struct{ spare sync.Pool }

// Lend passes use the list that read has made of an empty one, unless read fails. The list is valid until use returns;
// what its elements point to stays valid.
func (l *Lender[T]) Lend(read func(*[]T) error, use func([]T)) error {
	list, ok := l.spare.Get().(*[]T)
	if !ok {
		list = new([]T)
	}
	err := read(list)
	if err == nil {
		use(*list)
	}
	clear(*list)
	*list = (*list)[:0]
	l.spare.Put(list)
	return err
}

// InPool takes the volumes of one pool from a list that has only paths, and gives them their names. It overwrites all.
func InPool(all []hypervisor.Volume, pool string) []hypervisor.Volume {
	found, want := all[:0], strings.TrimSuffix(pool, "/")
	for _, v := range all {
		if dir, name := path.Split(v.Path); strings.TrimSuffix(dir, "/") == want {
			v.Name = name
			found = append(found, v)
		}
	}
	return found
}
