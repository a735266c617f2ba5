// Columns and their types. The numbers come from MySQL.

package table

import "slices"

// The SQL types we need to distinguish.
const (
	TypeTiny      = 1
	TypeShort     = 2
	TypeLong      = 3
	TypeFloat     = 4
	TypeDouble    = 5
	TypeTimestamp = 7
	TypeLongLong  = 8
	TypeInt24     = 9
	TypeDate      = 10
	TypeDuration  = 11
	TypeDatetime  = 12
	TypeYear      = 13
	TypeBit       = 16
	TypeVector    = 225
	TypeJSON      = 245
	TypeDecimal   = 246
	TypeEnum      = 247
	TypeSet       = 248
	TypeVarString = 253
)

// UnsignedFlag is the bit in a type's flags that marks it as UNSIGNED.
const UnsignedFlag = 32

// The ids of columns that no table declares.
const (
	HandleColumn    = -1 // the integer handle of a table without a clustered primary key
	PartitionColumn = -3 // the id of the row's partition
)

// Type is a SQL type.
type Type struct {
	Code      int32 // such as TypeLong
	Unsigned  bool
	Collation Collation // only for strings
}

// Integer reports whether SQL treats the type's values as integers.
func (t Type) Integer() bool {
	return slices.Contains([]int32{TypeTiny, TypeShort, TypeLong, TypeLongLong, TypeInt24, TypeYear, TypeBit}, t.Code)
}

// Kind returns the kind of the type's values.
func (t Type) Kind() Kind {
	switch t.Code {
	case TypeTiny, TypeShort, TypeLong, TypeLongLong, TypeInt24:
		if t.Unsigned {
			return Uint
		}
		return Int
	case TypeYear, TypeDuration:
		return Int
	case TypeTimestamp, TypeDate, TypeDatetime, TypeBit, TypeEnum, TypeSet:
		return Uint
	case TypeFloat, TypeDouble:
		return Float
	case TypeDecimal:
		return Decimal
	case TypeJSON:
		return JSON
	case TypeVector:
		return Vector
	}
	return String
}

// Column is a column returned by a scan.
type Column struct {
	ID int64
	Type
	Handle  bool  // the column is the integer primary key, which is stored in the row's key
	Default Datum // for rows written before the column was added
}

// fit converts a datum to its column's kind and precision. A handle is stored as signed even if its
// column is unsigned.
func (c *Column) fit(d Datum) Datum {
	kind := c.Kind()
	datumIsInteger := d.Kind == Int || d.Kind == Uint
	columnIsInteger := kind == Int || kind == Uint
	switch {
	case datumIsInteger && columnIsInteger:
		d.Kind = kind
	case d.Kind == Float && c.Code == TypeFloat: // a FLOAT has 32 bits but is stored in 64
		return NewFloat(float64(float32(d.Float())))
	}
	return d
}
