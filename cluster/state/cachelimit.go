package state

import (
	"cmp"
	"slices"
	"strings"
)

// CrowdingImages returns the cached images to delete so that each pool stays within its cache limit, least recently
// used first. bytes holds the image sizes by key. Used and precached images count towards the limit but are never
// returned. The result is empty while an operation is open or a clock jump suspends deletions.
func (st State) CrowdingImages(bytes map[string]int64, used func(*CachedImage) bool) []*CachedImage {
	if !st.mayEvict() {
		return nil
	}
	taken := map[string]int64{} // by pool
	var spare []*CachedImage
	for _, image := range st.Images.All() {
		taken[PoolKey(image.Host, image.Pool)] += bytes[image.Key()]
		if !used(image) && !st.Precached(image) {
			spare = append(spare, image)
		}
	}
	slices.SortFunc(spare, func(a, b *CachedImage) int {
		return cmp.Or(a.UsedAt.Compare(b.UsedAt), strings.Compare(a.Key(), b.Key()))
	})
	return slices.DeleteFunc(spare, func(image *CachedImage) bool {
		pool := st.findPool(image.Pool)
		key := PoolKey(image.Host, image.Pool)
		if pool == nil || pool.ImageCacheLimit == 0 || taken[key] <= int64(pool.ImageCacheLimit)<<20 {
			return true
		}
		taken[key] -= bytes[image.Key()]
		return false
	})
}
