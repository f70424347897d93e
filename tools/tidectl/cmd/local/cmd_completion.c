/* tidectl completion: prints the script for a shell. Each script passes the command line to
 * cli_complete.h, and hands the answer to the shell without evaluating it. */
#include <stdio.h>

#include "tools/tidectl/cli/cli_complete.h"
#include "tools/tidectl/cmd/cmd.h"

static_assert(CLI_COMPLETE_FILES == 10, "the scripts have this number");

/* Bash splits COMP_WORDS also at : and =, so the script splits the line itself. `read` without -r
 * removes the backslashes that an earlier completion has put before | and the like. */
static const char bash_script[] =
    "# Completion of tidectl for bash. Load it with: source <(tidectl completion bash)\n"
    "_tidectl() {\n"
    "    local line=${COMP_LINE:0:COMP_POINT} words answer word kept\n"
    "    IFS=$' \\t' read -a words <<<\"$line\"\n"
    "    [[ $line != *[[:blank:]] ]] || words+=('')\n"
    "    kept=${words[-1]%\"${2//\\\\/}\"}\n"
    "    words=(\"${words[@]/#\\~\\//$HOME/}\")\n"
    "    COMPREPLY=()\n"
    "    answer=$(\"${words[0]}\" " CLI_COMPLETE_WORD " \"${words[@]:1}\" 2>/dev/null)\n"
    "    if [ $? -eq 10 ]; then\n"
    "        compopt -o default\n"
    "        return\n"
    "    fi\n"
    "    while IFS=$'\\t' read -r word _; do\n"
    "        [ -n \"$word\" ] || continue\n"
    "        printf -v word %q \"${word#\"$kept\"}\"\n"
    "        COMPREPLY+=(\"$word\")\n"
    "    done <<<\"$answer\"\n"
    "}\n"
    "complete -F _tidectl tidectl\n";

static const char zsh_script[] =
    "#compdef tidectl\n"
    "# Completion of tidectl for zsh. Load it after compinit with: source <(tidectl completion "
    "zsh)\n"
    "_tidectl() {\n"
    "    local answer line\n"
    "    local -a typed candidates\n"
    "    typed=(\"${(@Q)words[1,CURRENT-1]}\" \"${(Q)PREFIX}\")\n"
    "    typed=(\"${(@)typed/#\\~\\//$HOME/}\")\n"
    "    answer=$(\"$typed[1]\" " CLI_COMPLETE_WORD " \"${(@)typed[2,-1]}\" 2>/dev/null)\n"
    "    if (( $? == 10 )); then\n"
    "        compset -P 1 '--*='\n"
    "        _files\n"
    "        return\n"
    "    fi\n"
    "    for line in ${(f)answer}; do\n"
    "        candidates+=(\"${${line//:/\\\\:}/$'\\t'/:}\")\n"
    "    done\n"
    "    _describe tidectl candidates\n"
    "}\n"
    "if [[ $funcstack[1] == _tidectl ]]; then _tidectl \"$@\"; else compdef _tidectl tidectl; fi\n";

static const char fish_script[] =
    "# Completion of tidectl for fish. Load it with: tidectl completion fish | source\n"
    "function __tidectl_complete\n"
    "    set -l words (commandline -opc | string replace -r '^~/' \"$HOME/\")\n"
    "    set -l current (commandline -ct | string unescape)\n"
    "    $words[1] " CLI_COMPLETE_WORD " $words[2..] \"$current\" 2>/dev/null\n"
    "    if test $status -eq 10\n"
    "        __fish_complete_path \"$current\"\n"
    "    end\n"
    "end\n"
    "complete -c tidectl -f -a '(__tidectl_complete)'\n";

static int script_print(struct admin *admin, UNUSED const struct admin_args *args)
{
    const char *shell = admin->command->verb;

    if (strcmp(shell, "bash") == 0)
        printf("%s", bash_script);
    else
        printf("%s", strcmp(shell, "zsh") == 0 ? zsh_script : fish_script);
    return ADMIN_DONE;
}

const struct tool_command tool_cmd_completion[] = {
    TOOL_COMMAND(script_print, "completion", "bash", "", "Print the completion script for bash",
        "source <(tidectl completion bash)", NULL, 0, 0,
        .no_json = "the output is a script for the shell"),
    TOOL_COMMAND(script_print, "completion", "zsh", "", "Print the completion script for zsh",
        "source <(tidectl completion zsh)", NULL, 0, 0,
        .no_json = "the output is a script for the shell"),
    TOOL_COMMAND(script_print, "completion", "fish", "", "Print the completion script for fish",
        "tidectl completion fish | source", NULL, 0, 0,
        .no_json = "the output is a script for the shell"),
    { 0 },
};
