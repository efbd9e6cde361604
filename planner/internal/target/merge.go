package target

import "github.com/novaplan/novaplan/spec"

// merge takes the picked blocks from proposed and the others from base.
func merge[T any, B spec.Block[T]](base, proposed []T, pick func(spec.Address) bool) []T {
	was := make(map[spec.Address]*T, len(base))
	for i := range base {
		was[B(&base[i]).Head().Address] = &base[i]
	}
	var out []T
	for i := range proposed {
		a := B(&proposed[i]).Head().Address
		switch old := was[a]; {
		case pick(a):
			out = append(out, proposed[i])
		case old != nil:
			out = append(out, *old)
		}
		delete(was, a)
	}
	for i := range base {
		a := B(&base[i]).Head().Address
		if was[a] != nil && !pick(a) {
			out = append(out, base[i])
		}
	}
	return out
}

// mergeKeepingNeeded is merge, but keeps the blocks of base that are still referred to.
func mergeKeepingNeeded[T any, B spec.Block[T]](
	base, proposed []T, with func(spec.Address) bool, need map[spec.Address]bool,
) []T {
	list := merge[T, B](base, proposed, with)
	return append(list, missingNeeded[T, B](list, base, need)...)
}

// missingNeeded returns the blocks of base that are needed and not present.
func missingNeeded[T any, B spec.Block[T]](present, base []T, need map[spec.Address]bool) []T {
	has := make(map[spec.Address]bool, len(present))
	for i := range present {
		has[B(&present[i]).Head().Address] = true
	}
	return filter(base, func(b *T) bool {
		a := B(b).Head().Address
		return need[a] && !has[a]
	})
}

func filter[T any](all []T, want func(*T) bool) []T {
	var out []T
	for i := range all {
		if want(&all[i]) {
			out = append(out, all[i])
		}
	}
	return out
}
