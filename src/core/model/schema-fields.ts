/** Compares the fields of a type with those of its schema at compile time, so that neither gains a field without the other. */

/** Compiles only if `Paths` is empty. The compiler's error names the offending fields. */
export type AssertNone<Paths extends never> = Paths;

/** Paths of the fields, at any depth, that only one of the two types declares or whose values the schema rejects, such as `.regions[].partOf`. */
export type FieldMismatch<Type, Parsed> =
  MissingFields<Type, Parsed> | MissingFields<Parsed, Type> | RejectedValues<Type, Parsed>;

/** Paths of the fields of `A` that `B` lacks. A part of `B` that declares no fields, such as `unknown` or a record, lacks none. */
export type MissingFields<A, B, Path extends string = ""> = unknown extends B
  ? never
  : A extends readonly (infer Item)[]
    ? MissingFields<Item, ValueAt<B, number>, `${Path}[]`>
    : A extends object
      ? MissingInObject<A, B, Path>
      : never;

type MissingInObject<A, B, Path extends string> = [Fields<A>] extends [never]
  ? MissingFields<A[keyof A], ValueAt<B, string>, `${Path}.*`>
  : [Fields<B>] extends [never]
    ? never
    : {
        [Key in Fields<A>]: Key extends Fields<B>
          ? MissingFields<ValueAt<A, Key>, ValueAt<Declared<B>, Key>, `${Path}.${Key}`>
          : `${Path}.${Key}`;
      }[Fields<A>];

/** Paths at which `Type` allows a value that the schema rejects: another primitive type or literal, `null`, or no value. */
type RejectedValues<Type, Parsed, Path extends string = ""> = unknown extends Parsed | Type
  ? never
  : Type extends string | number | boolean | null | undefined
    ? Type extends Parsed
      ? never
      : Path
    : [Extract<Parsed, object>] extends [never]
      ? Path
      : Type extends readonly (infer Item)[]
        ? RejectedValues<Item, ValueAt<Parsed, number>, `${Path}[]`>
        : RejectedInObject<Type, Parsed, Path>;

type RejectedInObject<Type, Parsed, Path extends string> = [Fields<Type>] extends [never]
  ? RejectedValues<Type[keyof Type], ValueAt<Parsed, string>, `${Path}.*`>
  : {
      [Key in Fields<Type> & Fields<Parsed>]: RejectedValues<
        ValueAt<Type, Key>,
        ValueAt<Declared<Parsed>, Key>,
        `${Path}.${Key}`
      >;
    }[Fields<Type> & Fields<Parsed>];

/** Removes the index signature of a schema that accepts unknown fields. */
type Declared<T> = { [Key in keyof T as string extends Key ? never : Key]: T[Key] };
/** The fields of all members of a union. */
type Fields<T> = T extends object ? keyof Declared<T> & string : never;
type ValueAt<T, Key> = T extends object ? T[Key & keyof T] : never;
