/* The tokens of an SQL92 expression, for re2c. What RocketMQ's SQL lacks, and people try all the
 * same, is refused here with what to write instead. */
#include "filter_grammar.h"
#include "net/proto/filter_private.h"

static int refuse(struct filter_build *build, const char *why)
{
    filter_refuse_token(build, why);
    return 0;
}

int filter_scan(struct filter_build *build)
{
    const uint8_t *end = build->text.base + build->text.size_bytes;
    const uint8_t *at = build->token.base + build->token.size_bytes, *start, *mark;

#define TOKEN(kind)  (build->token = bytes_make(start, (size_t)(at - start)), (kind))
#define REFUSE(why)  refuse(build, TOKEN(why))
again:
    start = at;
    /*!re2c
        re2c:flags:input = custom;
        re2c:api:style = free-form;
        re2c:yyfill:enable = 0;
        re2c:eof = 0;
        re2c:define:YYCTYPE = uint8_t;
        re2c:define:YYPEEK = "(at < end ? *at : 0)";
        re2c:define:YYSKIP = "at++;";
        re2c:define:YYBACKUP = "mark = at;";
        re2c:define:YYRESTORE = "at = mark;";
        re2c:define:YYLESSTHAN = "at >= end";

        exponent = [eE] [+-]? [0-9]+;
        real = [0-9]+ "." [0-9]* exponent? | "." [0-9]+ exponent? | [0-9]+ exponent;

        $                                          { return TOKEN(0); }
        [ \t\n\r\f]+ | "--" [^\n\r]*               { goto again; }
        "/*" ([^*] | "*"+ [^*/])* "*"+ "/"         { goto again; }
        'OR'                                       { return TOKEN(TOKEN_OR); }
        'AND'                                      { return TOKEN(TOKEN_AND); }
        'NOT'                                      { return TOKEN(TOKEN_NOT); }
        'IS'                                       { return TOKEN(TOKEN_IS); }
        'IN'                                       { return TOKEN(TOKEN_IN); }
        'BETWEEN'                                  { return TOKEN(TOKEN_BETWEEN); }
        'CONTAINS'                                 { return TOKEN(TOKEN_CONTAINS); }
        'STARTSWITH'                               { return TOKEN(TOKEN_STARTSWITH); }
        'ENDSWITH'                                 { return TOKEN(TOKEN_ENDSWITH); }
        'TRUE' | 'FALSE'                           { return TOKEN(TOKEN_BOOLEAN); }
        'NULL'                                     { return TOKEN(TOKEN_NULL); }
        [a-zA-Z_$] [a-zA-Z0-9_$]*                  { return TOKEN(TOKEN_NAME); }
        ("0" | [1-9] [0-9]*) [lL]?                 { return TOKEN(TOKEN_INTEGER); }
        real                                       { return TOKEN(TOKEN_REAL); }
        "'" ([^'] | "''")* "'"                     { return TOKEN(TOKEN_STRING); }
        "="                                        { return TOKEN(TOKEN_EQUAL); }
        "<>"                                       { return TOKEN(TOKEN_UNEQUAL); }
        "<"                                        { return TOKEN(TOKEN_LESS); }
        "<="                                       { return TOKEN(TOKEN_LESS_EQUAL); }
        ">"                                        { return TOKEN(TOKEN_GREATER); }
        ">="                                       { return TOKEN(TOKEN_GREATER_EQUAL); }
        "+"                                        { return TOKEN(TOKEN_PLUS); }
        "-"                                        { return TOKEN(TOKEN_MINUS); }
        "("                                        { return TOKEN(TOKEN_OPEN); }
        ")"                                        { return TOKEN(TOKEN_CLOSE); }
        ","                                        { return TOKEN(TOKEN_COMMA); }

        "0" [0-9]+  { return REFUSE("write a number without a leading 0, or quote it"); }
        "'"         { return REFUSE("this string has no closing quote"); }
        "/*"        { return REFUSE("this comment has no end"); }
        ["]         { return REFUSE("strings stand in single quotes"); }
        "!="        { return REFUSE("write <> for 'is not equal'"); }
        "=="        { return REFUSE("write = for 'is equal'"); }
        "&&" | "||" { return REFUSE("write AND and OR; tags as a || b need a filter of type TAG"); }
        [*/%]       { return REFUSE("there is no arithmetic: compare a property with a value"); }
        *           { return REFUSE("this character has no meaning outside of a string"); }
    */
}
