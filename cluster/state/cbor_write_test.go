package state

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// varyValue changes a filled value at random: parts become zero or empty, and texts and numbers take every width.
func varyValue(v reflect.Value, r *rand.Rand) {
	edges := []uint64{23, 24, 255, 256, 65535, 65536, math.MaxUint32, math.MaxUint32 + 1, math.MaxInt64, 1 << 63}
	switch edge := edges[r.IntN(len(edges))]; {
	case !v.CanSet():
	case r.IntN(5) == 0:
		v.SetZero()
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(int64(edge>>26), int64(r.IntN(2))*1500).In(time.FixedZone("", 3600))))
	case v.Kind() == reflect.String:
		v.SetString(strings.Repeat("a", int(edge%300)))
	case v.CanInt():
		v.SetInt(int64(edge))
	case v.CanUint():
		v.SetUint(edge)
	case v.Kind() == reflect.Pointer && !v.IsNil():
		varyValue(v.Elem(), r)
	case v.Kind() == reflect.Map && r.IntN(3) == 0:
		v.Clear()
	case v.Kind() == reflect.Slice && v.Len() > 0:
		varyValue(v.Index(0), r)
		v.SetLen(r.IntN(v.Len() + 1))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			varyValue(v.Field(i), r)
		}
	}
}

func TestValueEncoderEqualsLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var e valueEncoder
	types := []reflect.Type{
		reflect.TypeFor[envelope](), reflect.TypeFor[snapshotHead](), reflect.TypeFor[spec.Spec](),
		layoutOf[spec.Instance]().newDelta().Type(), layoutOf[spec.Host]().newDelta().Type(),
	}
	for field := range reflect.TypeFor[State]().Fields() {
		if get, ok := field.Type.MethodByName("Get"); ok {
			types = append(types, get.Type.Out(0)) // the rows of a table
		}
	}
	for _, typ := range types {
		for round := range 60 {
			v := reflect.New(typ).Elem()
			if fillValue(v, new(int)); round > 0 {
				varyValue(v, r)
			}
			for _, value := range []any{
				v.Interface(), itemOf[any]{Whole: v.Addr().Interface()}, rowOf[any]{Value: v.Interface()}, rowOf[any]{},
			} {
				want, wantErr := encoder.Marshal(value)
				got, err := e.append(nil, value)
				if err != nil || wantErr != nil || !bytes.Equal(got, want) {
					t.Fatalf("%v, round %d:\n%x, %v, want\n%x, %v", typ, round, got, err, want, wantErr)
				}
			}
		}
	}
}
