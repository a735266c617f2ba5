// The table of functions we evaluate, and the blacklist of all the others.
//
// TiDB "pushes down" a function by sending it to the store. It assumes that a store evaluates every
// function that TiKV does, except those named in its mysql.expr_pushdown_blacklist table. Each name
// refers to a whole function ("md5") or a single signature ("eq.eqjson"). To let TiDB push down
// another signature, set that signature's build field here.

package expr

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tinykv/proto/tipb"
)

// A signature is a function with specific argument types. The names and numbers come from TiDB.
type signature struct {
	function, name string                // such as "plus" and "PlusInt"
	number         int32                 // identifies the signature in a plan
	arity          int                   // the number of arguments, or variadic
	args           class                 // the arguments are converted to this class
	build          func(*call) evaluator // creates the evaluator; nil if TiDB must evaluate the signature
	collates       bool                  // the function compares strings, so it needs a known collation
}

// variadic is the arity of a function that takes one or more arguments.
const variadic = -1

// signatures lists every signature of the functions we support at least partially.
var signatures = slices.Concat(
	// The arguments are: function, name prefix, first number, number for vectors, arity, builder.
	// comparison takes the results for less, equal and greater.
	comparisons("lt", "LT", 100, 5146, 2, comparison(true, false, false)),
	comparisons("le", "LE", 110, 5147, 2, comparison(true, true, false)),
	comparisons("gt", "GT", 120, 5148, 2, comparison(false, false, true)),
	comparisons("ge", "GE", 130, 5151, 2, comparison(false, true, true)),
	comparisons("eq", "EQ", 140, 5152, 2, comparison(false, true, false)),
	comparisons("ne", "NE", 150, 5153, 2, comparison(true, false, true)),
	comparisons("nulleq", "NullEQ", 160, 5154, 2, nullSafeEqual),
	comparisons("in", "In", 4001, 0, variadic, in),
	[]signature{
		{function: "like", name: "LikeSig", number: 4310, arity: 3, args: anything, build: like, collates: true},
	},

	// The arguments are: function, name, builder, and one number per argument type. The "is"
	// function takes the truth value to test for and the result for NULL.
	ofAnyType("isnull", "IsNull", isNull, 3111, 3112, 3113, 3114, 3115, 3116, 3117, 5155),
	ofAnyType("not", "UnaryNot", is(false, null), 3104, 3105, 3106, 3107),
	ofAnyType("istrue", "IsTrue", is(true, boolean(false)), 3122, 3123, 3124, 5156),
	ofAnyType("isfalse", "IsFalse", is(false, boolean(false)), 3125, 3126, 3127, 5157),
	ofAnyType("istrue_with_null", "IsTrueWithNull", is(true, null), 3142, 3143, 3144, 5158),
	ofAnyType("isfalse", "IsFalseWithNull", is(false, null), 3145, 3146, 3147, 5159),

	// The columns are: function, name, number, arity, args, build, collates.
	[]signature{
		{"and", "LogicalAnd", 3101, 2, integers, connective(false), false},
		{"or", "LogicalOr", 3102, 2, integers, connective(true), false},
		{"xor", "LogicalXor", 3103, 2, integers, binary(xor), false},

		{"plus", "PlusInt", 203, 2, integers, integerOperator("+"), false},
		{"plus", "PlusReal", 200, 2, reals, realOperator("+"), false},
		{"plus", "PlusDecimal", 201, 2, decimals, decimalOperator("+"), false},
		{"minus", "MinusInt", 207, 2, integers, integerOperator("-"), false},
		{"minus", "MinusReal", 204, 2, reals, realOperator("-"), false},
		{"minus", "MinusDecimal", 205, 2, decimals, decimalOperator("-"), false},
		{"mul", "MultiplyInt", 210, 2, integers, integerOperator("*"), false},
		{"mul", "MultiplyIntUnsigned", 218, 2, integers, integerOperator("*"), false},
		{"mul", "MultiplyReal", 208, 2, reals, realOperator("*"), false},
		{"mul", "MultiplyDecimal", 209, 2, decimals, binary(multiplyDecimals), false},
		{"div", "DivideReal", 211, 2, reals, realOperator("/"), false},
		{"intdiv", "IntDivideInt", 213, 2, integers, integerOperator("DIV"), false},
		{"mod", "ModIntUnsignedUnsigned", 223, 2, integers, integerOperator("%"), false},
		{"mod", "ModIntUnsignedSigned", 224, 2, integers, integerOperator("%"), false},
		{"mod", "ModIntSignedUnsigned", 225, 2, integers, integerOperator("%"), false},
		{"mod", "ModIntSignedSigned", 226, 2, integers, integerOperator("%"), false},
		{"mod", "ModReal", 215, 2, reals, realOperator("%"), false},
		{"mod", "ModDecimal", 216, 2, decimals, decimalOperator("%"), false},
		{"unaryminus", "UnaryMinusInt", 3108, 1, integers, unary(negate), false},
		{"unaryminus", "UnaryMinusReal", 3109, 1, reals, unary(negate), false},
		{"unaryminus", "UnaryMinusDecimal", 3110, 1, decimals, unary(negate), false},

		// These signatures have no builder, so they are blacklisted.
		{function: "div", name: "DivideDecimal", number: 212},
		{function: "intdiv", name: "IntDivideDecimal", number: 214},
		{function: "minus", name: "PlusVectorFloat32", number: 5141}, // TiDB gives all three the same signature
		{function: "mul", name: "PlusVectorFloat32", number: 5141},
		{function: "plus", name: "PlusVectorFloat32", number: 5141},
	},

	casts(map[string]signature{
		"CastIntAsReal":     {args: reals, build: unary(castToReal)},
		"CastDecimalAsReal": {args: reals, build: unary(castToReal)},
		"CastStringAsReal":  {args: texts, build: unary(castStringToReal)},
		"CastIntAsDecimal":  {args: decimals, build: unary(castIntToDecimal)},
	}),
)

// aggregates lists the aggregate functions that TiDB may send to TiKV.
var aggregates = map[tipb.ExprType]struct {
	name      string
	evaluated bool // whether we implement it
}{
	tipb.ExprType_Count: {"count", true},
	tipb.ExprType_Sum:   {"sum", true},
	tipb.ExprType_Avg:   {"avg", true},
	tipb.ExprType_Min:   {"min", true},
	tipb.ExprType_Max:   {"max", true},
	tipb.ExprType_First: {"firstrow", true},
	3008:                {name: "bit_and"},
	3009:                {name: "bit_or"},
	3010:                {name: "bit_xor"},
	3013:                {name: "stddev_pop"},
	3014:                {name: "stddev_samp"},
	3015:                {name: "var_pop"},
	3016:                {name: "var_samp"},
	3018:                {name: "json_arrayagg"},
	3019:                {name: "json_objectagg"},
}

// leftToTiDB lists the other functions that TiDB 8.5 may send to TiKV. We don't implement any of
// their signatures. Each pair is an inclusive range of the function's signature numbers.
var leftToTiDB = map[string][][2]int32{
	"abs":                        {{2101, 2104}},
	"acos":                       {{2142, 2142}},
	"adddate":                    {{6092, 6098}, {6118, 6126}, {6128, 6135}, {6144, 6147}},
	"ascii":                      {{7003, 7003}},
	"asin":                       {{2143, 2143}},
	"atan":                       {{2144, 2145}},
	"atan2":                      {{2145, 2145}},
	"bit_length":                 {{7001, 7001}},
	"bitand":                     {{3118, 3118}},
	"bitneg":                     {{3121, 3121}},
	"bitor":                      {{3119, 3119}},
	"bitxor":                     {{3120, 3120}},
	"case":                       {{4208, 4214}, {5162, 5162}},
	"ceil":                       {{2105, 2109}},
	"ceiling":                    {{2105, 2109}},
	"char_length":                {{7005, 7005}, {7065, 7065}},
	"coalesce":                   {{4201, 4207}, {5145, 5145}},
	"concat":                     {{7006, 7006}},
	"concat_ws":                  {{7007, 7007}},
	"conv":                       {{2138, 2138}},
	"cos":                        {{2146, 2146}},
	"cot":                        {{2147, 2147}},
	"crc32":                      {{2139, 2139}},
	"date":                       {{6012, 6012}},
	"date_add":                   {{6092, 6098}, {6118, 6126}, {6128, 6135}, {6144, 6147}},
	"date_format":                {{6001, 6001}},
	"date_sub":                   {{6099, 6105}, {6109, 6117}, {6136, 6143}, {6148, 6151}},
	"datediff":                   {{6003, 6003}},
	"dayofmonth":                 {{6022, 6022}},
	"dayofweek":                  {{6023, 6023}},
	"dayofyear":                  {{6024, 6024}},
	"degrees":                    {{2148, 2148}},
	"elt":                        {{7009, 7009}},
	"exp":                        {{2149, 2149}},
	"field":                      {{7013, 7015}},
	"floor":                      {{2110, 2114}},
	"from_binary":                {{7072, 7072}},
	"from_days":                  {{6106, 6106}},
	"hex":                        {{7020, 7021}},
	"hour":                       {{6013, 6013}},
	"if":                         {{4107, 4112}, {4114, 4114}, {5161, 5161}},
	"ifnull":                     {{4101, 4106}, {4113, 4113}, {5160, 5160}},
	"json_array":                 {{5010, 5010}},
	"json_array_append":          {{5013, 5013}},
	"json_contains":              {{5012, 5012}},
	"json_extract":               {{5001, 5001}},
	"json_insert":                {{5005, 5005}},
	"json_length":                {{5024, 5024}},
	"json_memberof":              {{5029, 5029}},
	"json_merge":                 {{5008, 5008}},
	"json_merge_patch":           {{5015, 5015}},
	"json_object":                {{5009, 5009}},
	"json_remove":                {{5007, 5007}},
	"json_replace":               {{5006, 5006}},
	"json_set":                   {{5004, 5004}},
	"json_type":                  {{5003, 5003}},
	"json_unquote":               {{5002, 5002}},
	"json_valid":                 {{5011, 5011}, {5026, 5027}},
	"leftshift":                  {{3129, 3129}},
	"length":                     {{7029, 7029}},
	"ln":                         {{2131, 2131}},
	"log":                        {{2131, 2132}},
	"log10":                      {{2134, 2134}},
	"log2":                       {{2133, 2133}},
	"lower":                      {{7034, 7034}, {7066, 7066}},
	"ltrim":                      {{7026, 7026}},
	"makedate":                   {{6069, 6069}},
	"maketime":                   {{6070, 6070}},
	"md5":                        {{4504, 4504}},
	"microsecond":                {{6016, 6016}},
	"mid":                        {{7053, 7056}},
	"minute":                     {{6014, 6014}},
	"month":                      {{6017, 6017}},
	"monthname":                  {{6018, 6018}},
	"period_add":                 {{6071, 6071}},
	"period_diff":                {{6072, 6072}},
	"pi":                         {{2150, 2150}},
	"pow":                        {{2137, 2137}},
	"power":                      {{2137, 2137}},
	"radians":                    {{2151, 2151}},
	"rand":                       {{2135, 2136}},
	"regexp":                     {{4311, 4312}},
	"regexp_instr":               {{4315, 4316}},
	"regexp_like":                {{4313, 4314}},
	"regexp_replace":             {{4317, 4318}},
	"regexp_substr":              {{4319, 4320}},
	"replace":                    {{7044, 7044}},
	"reverse":                    {{7045, 7046}},
	"right":                      {{7047, 7048}},
	"rightshift":                 {{3130, 3130}},
	"round":                      {{2121, 2126}},
	"rtrim":                      {{7042, 7042}},
	"second":                     {{6015, 6015}},
	"sha1":                       {{4507, 4507}},
	"sign":                       {{2140, 2140}},
	"sin":                        {{2152, 2152}},
	"space":                      {{7051, 7051}},
	"sqrt":                       {{2141, 2141}},
	"strcmp":                     {{7052, 7052}},
	"subdate":                    {{6099, 6105}, {6109, 6117}, {6136, 6143}, {6148, 6151}},
	"substr":                     {{7053, 7056}},
	"substring":                  {{7053, 7056}},
	"sysdate":                    {{6033, 6034}},
	"time_to_sec":                {{6075, 6075}},
	"to_binary":                  {{7071, 7071}},
	"uncompressed_length":        {{4510, 4510}},
	"upper":                      {{7063, 7064}},
	"uuid":                       {{4569, 4569}},
	"vec_as_text":                {{5110, 5110}},
	"vec_cosine_distance":        {{5116, 5116}},
	"vec_dims":                   {{5112, 5112}},
	"vec_l1_distance":            {{5113, 5113}},
	"vec_l2_distance":            {{5114, 5114}},
	"vec_l2_norm":                {{5117, 5117}},
	"vec_negative_inner_product": {{5115, 5115}},
	"week":                       {{6025, 6026}},
	"weekofyear":                 {{6028, 6028}},
	"year":                       {{6029, 6029}},
}

// comparisons returns one comparison's signatures for all types. They are numbered consecutively
// from first, except for the vector signature, which is numbered vector and is omitted if vector
// is 0. We don't evaluate the JSON and vector signatures.
func comparisons(function, prefix string, first, vector int32, arity int, build func(*call) evaluator) []signature {
	// The columns are: function, name, number, arity, args, build, collates.
	all := []signature{
		{function, prefix + "Int", first, arity, integers, build, false},
		{function, prefix + "Real", first + 1, arity, reals, build, false},
		{function, prefix + "Decimal", first + 2, arity, decimals, build, false},
		{function, prefix + "String", first + 3, arity, texts, build, true},
		{function, prefix + "Time", first + 4, arity, times, build, false},
		{function, prefix + "Duration", first + 5, arity, integers, build, false},
		{function: function, name: prefix + "Json", number: first + 6},
	}
	if vector != 0 {
		all = append(all, signature{function: function, name: prefix + "VectorFloat32", number: vector})
	}
	return all
}

// ofAnyType returns the signatures of a one-argument function that we evaluate the same way for all
// types.
func ofAnyType(function, name string, build func(*call) evaluator, numbers ...int32) (all []signature) {
	for _, number := range numbers {
		all = append(all, signature{
			function: function, name: name, number: number, arity: 1, args: anything, build: build,
		})
	}
	return all
}

// casts returns a signature for each pair of types. evaluated holds the args and build fields of
// the casts we implement, keyed by name. The other casts have no builder.
func casts(evaluated map[string]signature) (all []signature) {
	add := func(from, to string, number int) {
		name := "Cast" + from + "As" + to
		all = append(all, signature{
			function: "cast", name: name, number: int32(number), arity: 1,
			args: evaluated[name].args, build: evaluated[name].build,
		})
	}
	// TiDB numbers source and target types in different orders: Decimal and String are swapped.
	targets := []string{"Int", "Real", "String", "Decimal", "Time", "Duration", "Json"}
	for i, from := range []string{"Int", "Real", "Decimal", "String", "Time", "Duration", "Json"} {
		for j, to := range targets {
			first := max(1, 10*i) // the numbers for each source type start at 1, 10, 20 and so on
			add(from, to, first+j)
		}
	}
	add("String", "VectorFloat32", 5180)
	for j, to := range append(targets, "VectorFloat32") {
		add("VectorFloat32", to, 5181+j)
	}
	return all
}

var signatureByNumber = func() map[int32]signature {
	byNumber := map[int32]signature{}
	for _, s := range signatures {
		byNumber[s.number] = s
	}
	return byNumber
}()

// nameOf returns a signature's name for use in the error that rejects it.
func nameOf(number int32) string {
	if s, known := signatureByNumber[number]; known {
		return fmt.Sprintf("the function %s (%s)", s.function, s.name)
	}
	hasNumber := func(r [2]int32) bool { return r[0] <= number && number <= r[1] }
	var names []string // several functions may share a signature, such as ceil and ceiling
	for _, name := range slices.Sorted(maps.Keys(leftToTiDB)) {
		if slices.ContainsFunc(leftToTiDB[name], hasNumber) {
			names = append(names, name)
		}
	}
	if names == nil {
		return fmt.Sprintf("the function with signature number %d", number)
	}
	return "the function " + strings.Join(names, " or ")
}

// Blacklist returns the sorted names of all functions and signatures that TiDB must not push down.
func Blacklist() []string {
	names := slices.Collect(maps.Keys(leftToTiDB))
	for _, s := range signatures {
		if s.build == nil {
			names = append(names, s.function+"."+strings.ToLower(s.name))
		}
	}
	for _, a := range aggregates {
		if !a.evaluated {
			names = append(names, a.name)
		}
	}
	slices.Sort(names)
	return names
}
