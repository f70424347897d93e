/* The grammar of RocketMQ's SQL92, for lemon. From the loosest to the tightest: OR, AND, equality,
 * comparison, and signs with NOT. So `NOT a = 1` is `(NOT a) = 1`, as it is in RocketMQ. */
%name filter_grammar
%token_prefix TOKEN_
%token_type { struct bytes }
%default_type { struct filter_node * }
%extra_argument { struct filter_build *build }
%stack_size 512

%include {
#include <strings.h>

#include "net/proto/filter_private.h"

#define filter_grammar_ENGINEALWAYSONSTACK
static void refuse_syntax(struct filter_build *build);
}

%syntax_error { refuse_syntax(build); }
%stack_overflow { filter_refuse_depth(build); }

filter ::= any(A). { build->root = filter_condition(build, A); }

any(R) ::= any(A) OR all(B). { R = filter_join(build, FILTER_OR, A, B); }
any(R) ::= all(R).

all(R) ::= all(A) AND equality(B). { R = filter_join(build, FILTER_AND, A, B); }
all(R) ::= equality(R).

equality(R) ::= equality(A) EQUAL comparison(B). { R = filter_join(build, FILTER_EQUAL, A, B); }
equality(R) ::= equality(A) UNEQUAL comparison(B). {
    R = filter_negated(filter_join(build, FILTER_EQUAL, A, B), true);
}
equality(R) ::= equality(A) IS not(N) NULL. {
    R = filter_negated(filter_join(build, FILTER_IS_NULL, A, NULL), N);
}
equality(R) ::= comparison(R).

comparison(R) ::= comparison(A) order(O) signed(B). { R = filter_join(build, O, A, B); }
comparison(R) ::= comparison(A) not(N) search(O) string(B). {
    R = filter_negated(filter_join(build, O, A, B), N);
}
comparison(R) ::= comparison(A) not(N) BETWEEN signed(B) AND signed(C). {
    R = filter_between(build, A, B, C, N);
}
comparison(R) ::= list(R) CLOSE.
comparison(R) ::= signed(R).

list(R) ::= comparison(A) not(N) IN OPEN string(B). {
    R = filter_negated(filter_join(build, FILTER_IN, A, B), N);
}
list(R) ::= list(A) COMMA string(B). { R = filter_append(build, A, B); }

%type not { bool }
not(R) ::= . { R = false; }
not(R) ::= NOT. { R = true; }

%type order { enum filter_operator }
order(R) ::= LESS. { R = FILTER_LESS; }
order(R) ::= LESS_EQUAL. { R = FILTER_LESS_EQUAL; }
order(R) ::= GREATER. { R = FILTER_GREATER; }
order(R) ::= GREATER_EQUAL. { R = FILTER_GREATER_EQUAL; }

%type search { enum filter_operator }
search(R) ::= CONTAINS. { R = FILTER_CONTAINS; }
search(R) ::= STARTSWITH. { R = FILTER_STARTS; }
search(R) ::= ENDSWITH. { R = FILTER_ENDS; }

signed(R) ::= PLUS signed(A). { R = A; }
signed(R) ::= MINUS signed(A). { R = filter_join(build, FILTER_NEGATE, A, NULL); }
signed(R) ::= NOT signed(A). { R = filter_join(build, FILTER_NOT, A, NULL); }
signed(R) ::= OPEN any(A) CLOSE. { R = A; }
signed(R) ::= string(R).
signed(R) ::= INTEGER(T). { R = filter_leaf(build, FILTER_INTEGER, T); }
signed(R) ::= REAL(T). { R = filter_leaf(build, FILTER_REAL, T); }
signed(R) ::= BOOLEAN(T). { R = filter_leaf(build, FILTER_BOOLEAN, T); }
signed(R) ::= NULL(T). { R = filter_leaf(build, FILTER_NULL, T); }
signed(R) ::= NAME(T). { R = filter_leaf(build, FILTER_PROPERTY, T); }

string(R) ::= STRING(T). { R = filter_leaf(build, FILTER_STRING, T); }

%code {
static void refuse_syntax(struct filter_build *build)
{
    struct bytes token = build->token;
    const char *why = "this cannot stand here";

    if (build->kind == 0)
        why = "the expression is incomplete: a value, an operator or a ) is missing at the end";
    else if (token.size_bytes == 4 && strncasecmp((const char *)token.base, "LIKE", 4) == 0)
        why = "there is no LIKE: use CONTAINS, STARTSWITH or ENDSWITH";
    else if (build->kind == TOKEN_PLUS || build->kind == TOKEN_MINUS)
        why = "there is no arithmetic: compare a property with a value";
    else if (build->kind == TOKEN_OPEN && build->kind_before == TOKEN_NAME)
        why = "there are no functions: compare a property with a value";
    else if (build->kind == TOKEN_INTEGER &&
             (build->kind_before == TOKEN_OPEN || build->kind_before == TOKEN_COMMA))
        why = "IN takes strings only: quote the number";
    filter_refuse_token(build, why);
}

void filter_parse(struct filter_build *build)
{
    yyParser parser;
    int open_count = 0;

    filter_grammarInit(&parser);
    do {
        build->kind_before = build->kind;
        build->kind = filter_scan(build);
        open_count += (build->kind == TOKEN_OPEN) - (build->kind == TOKEN_CLOSE);
        if (open_count > FILTER_SQL_DEPTH_MAX)
            filter_refuse_depth(build);
        if (build->status == STATUS_OK)
            filter_grammar(&parser, build->kind, build->token, build);
    } while (build->kind != 0 && build->status == STATUS_OK);
    filter_grammarFinalize(&parser);
}
}
